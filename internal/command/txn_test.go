package command

import "testing"

// Only an idempotent transaction may be resent after an unknown outcome.
func TestTxnIdempotent(t *testing.T) {
	release, acquire := &TxnLock{Name: "a", Holders: 1, Release: 1}, &TxnLock{Name: "b", Acquire: &Acquire{}}
	for name, tc := range map[string]struct {
		locks []*TxnLock
		want  bool
	}{
		"renewal":                      {[]*TxnLock{{Name: "a", Holders: 1, RenewTtl: 1}}, true},
		"renewal that checks deadline": {[]*TxnLock{{Name: "a", Holders: 1, RenewTtl: 1, Deadline: new(int64(1))}}, false},
		"release":                      {[]*TxnLock{release}, false},
		"release with acquire":         {[]*TxnLock{release, acquire}, true},
	} {
		if got := (&Txn{Locks: tc.locks}).Idempotent(); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
	if x := (&Txn{Locks: []*TxnLock{{Name: "a", Holders: 1, RenewTtl: 1}}, Markers: []*TxnMarker{{Ttl: 1}}}); x.Idempotent() {
		t.Error("a renewal that sets a marker counts as idempotent, but its second copy would conflict")
	}
}
