//go:build linux && torture

package torture

import (
	"strings"
	"testing"
	"time"
)

// These tests show that the checkers can fail: each gets a history with one violation, and a
// similar history without it.

// ms converts milliseconds to history time.
func ms(n int64) int64 { return n * int64(time.Millisecond) }

func acquired(key string, from, to int64, token uint64) *op {
	return &op{
		Client: key, Node: "n1", Kind: acquire, Lock: "db", Key: key, Owner: "o" + key, TTL: 2, Call: ms(from), Return: ms(to),
		Status: 200, Token: token, Expires: 2,
	}
}

func held(key string, from, to int64, by string, token uint64) *op {
	o := acquired(key, from, to, 0)
	o.Status, o.Code, o.Expires, o.HolderOwner, o.HolderToken = 409, "held", 0, "o"+by, token
	return o
}

func lost(o *op) *op {
	o.Status, o.Token, o.Expires, o.Err = 0, 0, 0, "lost"
	return o
}

func released(key string, from, to int64) *op {
	return &op{Client: key, Node: "n1", Kind: release, Lock: "db", Key: key, Owner: "o" + key, Call: ms(from), Return: ms(to), Status: 200}
}

func rejected(o *op, status int, code string) *op {
	o.Status, o.Code, o.Token, o.Expires = status, code, 0, 0
	return o
}

func renewed(key string, from, to int64) *op {
	o := released(key, from, to)
	o.Kind, o.Expires = renew, 2
	return o
}

func readBack(from, to int64, by string, token uint64, queue ...string) *op {
	return &op{
		Client: "look", Node: "n1", Kind: read, Lock: "db", Call: ms(from), Return: ms(to), Status: 200,
		Held: token != 0, HolderOwner: by, HolderToken: token, Queue: queue,
	}
}

func waited(o *op, seconds float64) *op {
	o.Wait, o.Waited = seconds, 0.1
	return o
}

// grantedAtOnce marks o as willing to wait, but granted without waiting.
func grantedAtOnce(o *op, seconds float64) *op {
	o.Wait = seconds
	return o
}

func onLock(lock string, o *op) *op {
	o.Lock = lock
	return o
}

func withHeadStart(o *op) *op {
	o.HeadStart = urgent.Seconds()
	return o
}

// claimedAs returns a claim of a revision, and its response.
func claimedAs(key string, revision uint64, status string, taskRevision, token uint64) *op {
	return &op{Kind: claim, Task: "t", Key: key, Revision: revision, Status: 200, TaskStatus: status, TaskRevision: taskRevision, Token: token}
}

// overtaken returns a history in which "b" is seen waiting, and then late is granted the lock
// first.
func overtaken(late *op) []*op {
	return []*op{readBack(10, 20, "", 0, "ob"), waited(acquired("b", 0, 5000, 3), 6), late}
}

var checkerCases = []struct {
	property string
	ops      []*op
	wrong    bool
}{
	{"S2", []*op{onLock("t/", acquired("a", 0, 1, 1)), onLock("t/0", acquired("b", 10, 20, 2))}, true},
	{"S2", []*op{onLock("t/0", acquired("a", 0, 1, 1)), onLock("t/", acquired("b", 10, 20, 2))}, true},
	{"S2", []*op{onLock("t/0", acquired("a", 0, 1, 1)), onLock("t/1", acquired("b", 10, 20, 2))}, false},
	{"S8", overtaken(acquired("c", 100, 200, 2)), true},
	{"S8", overtaken(withHeadStart(acquired("c", 100, 200, 2))), false},
	{"S8", []*op{withHeadStart(acquired("a", 0, 1, 1)), lost(acquired("b", 2, 9, 0)), withHeadStart(lost(acquired("c", 3, 9, 0))), readBack(4, 5, "oa", 1, "ob", "oc")}, true},
	{"S8", []*op{withHeadStart(acquired("a", 0, 1, 1)), lost(acquired("b", 2, 9, 0)), withHeadStart(lost(acquired("c", 3, 9, 0))), readBack(4, 5, "oa", 1, "oc", "ob")}, false},
	{"S12", []*op{claimedAs("a", 5, "claimed", 5, 1), claimedAs("b", 4, "claimed", 4, 2)}, true},
	{"S12", []*op{claimedAs("a", 5, "claimed", 5, 1), claimedAs("b", 4, "outdated", 5, 0)}, false},
	{"S12", []*op{claimedAs("a", 5, "outdated", 5, 0)}, true},
	{"S12", []*op{claimedAs("a", 6, "done", 5, 1)}, true},
	{"S12", []*op{claimedAs("a", 5, "claimed", 5, 1), claimedAs("b", 5, "claimed", 5, 2)}, false},
	{"S12", []*op{claimedAs("a", 5, "claimed", 5, 1), {Kind: complete, Key: "a", Status: 200}, claimedAs("b", 5, "claimed", 5, 2)}, true},
	{"S2", []*op{acquired("a", 0, 1, 1), acquired("b", 1000, 1900, 2)}, true},
	{"S2", []*op{acquired("a", 0, 1, 1), acquired("b", 1000, 2001, 2)}, false},
	{"S2", []*op{acquired("a", 0, 1, 1), released("a", 500, 2500), acquired("b", 400, 600, 2)}, false},
	{"S2", []*op{acquired("a", 0, 1, 1), renewed("a", 1500, 1510), acquired("b", 2000, 3000, 2)}, true},
	{"S5", []*op{acquired("a", 0, 1, 1), rejected(renewed("a", 1000, 1999), 404, "not_held")}, true},
	{"S5", []*op{acquired("a", 0, 1, 1), rejected(renewed("a", 1000, 2001), 404, "not_held")}, false},
	{"S3", []*op{acquired("a", 0, 1, 7), released("a", 2, 3), acquired("b", 4, 5, 6)}, true},
	{"S3", []*op{acquired("a", 0, 1, 7), released("a", 2, 3), acquired("b", 4, 5, 7)}, true},
	{"S3", []*op{acquired("a", 0, 1, 7), released("a", 2, 3), acquired("b", 4, 5, 8)}, false},
	{"S10", []*op{acquired("a", 0, 1, 1), acquired("a", 2, 3, 2)}, true},
	{"S10", []*op{acquired("a", 0, 1, 1), acquired("a", 2, 3, 1)}, false},
	{"S10", []*op{acquired("a", 0, 1, 1), released("a", 2, 3), acquired("a", 4, 5, 1)}, true},
	{"S8", []*op{waited(acquired("a", 0, 50, 3), 5), readBack(10, 11, "ox", 1, "oa"), waited(acquired("b", 20, 40, 2), 5)}, true},
	{"S8", []*op{waited(acquired("a", 0, 50, 2), 5), readBack(10, 11, "ox", 1, "oa"), waited(acquired("b", 20, 60, 3), 5)}, false},
	{"S8", []*op{grantedAtOnce(acquired("a", 0, 50, 3), 0.1), readBack(10, 11, "ox", 1, "oa"), acquired("b", 20, 40, 2)}, true},
	// its wait had timed out
	{"S8", []*op{grantedAtOnce(acquired("a", 0, 150, 3), 0.1), readBack(10, 11, "ox", 1, "oa"), acquired("b", 20, 40, 2)}, false},
	{"S13", []*op{acquired("a", 0, 1, 1), readBack(2, 3, "", 0)}, true},
	{"S13", []*op{acquired("a", 0, 1, 1), readBack(2, 3, "oa", 1)}, false},
	{"S6", []*op{{Kind: acquire, Lock: "db", Key: "a", TTL: 2, Status: 200, Token: 1, Expires: 2.5}}, true},
	{"S15", []*op{rejected(acquired("a", 0, 1, 0), 500, "internal")}, true},
	{"S15", []*op{rejected(acquired("a", 0, 1, 0), 409, "key_in_use")}, true},
	{"S15", []*op{rejected(acquired("a", 0, 5, 0), 503, "unavailable"), readBack(6, 7, "oa", 2)}, true},
	{"S15", []*op{lost(acquired("a", 0, 5, 0)), readBack(6, 7, "oa", 2)}, false},
	{"L1", []*op{{Kind: acquire, Node: "n1", Return: ms(9000), Err: errNoResponse.Error()}}, true},
	// the client disconnected by itself
	{"L1", []*op{{Kind: acquire, Node: "n1", Return: ms(9000), Err: "context deadline exceeded"}}, false},
	{"L1", []*op{{Kind: acquire, Node: "n1", Return: ms(9000), Err: "EOF"}}, false},

	{"linearizability", []*op{acquired("a", 0, 1, 1), held("b", 2, 3, "a", 1), released("a", 4, 5), acquired("b", 6, 7, 2)}, false},
	{"linearizability", []*op{acquired("a", 0, 1, 1), released("a", 2, 3), held("b", 4, 5, "a", 1)}, true},
	{"linearizability", []*op{acquired("a", 0, 1, 1), lost(released("a", 2, 3)), held("b", 4, 5, "a", 1), acquired("c", 6, 7, 2)}, false},
	// the undelivered grant was revoked
	{"linearizability", []*op{lost(acquired("a", 0, 1, 1)), held("b", 2, 3, "a", 1), acquired("c", 4, 5, 2)}, false},
	{"linearizability", []*op{lost(acquired("a", 0, 1, 1)), held("b", 2, 3, "a", 2), readBack(4, 5, "oa", 1)}, true},
	{"linearizability", []*op{rejected(acquired("a", 0, 5000, 0), 409, "key_spent"), held("b", 2, 3, "a", 2)}, false},
	// rejected, yet shown as the holder
	{"linearizability", []*op{rejected(acquired("a", 0, 5, 0), 503, "unavailable"), held("b", 2, 3, "a", 2)}, true},
	// expired
	{"linearizability", []*op{acquired("a", 0, 1, 1), readBack(2000, 2100, "", 0)}, false},
	// expired too early
	{"linearizability", []*op{acquired("a", 0, 1, 1), readBack(1000, 1100, "", 0)}, true},
	{"linearizability", []*op{acquired("a", 0, 1, 1), released("a", 2, 3), readBack(4, 5, "", 0)}, false},
	{"linearizability", []*op{acquired("a", 0, 1, 1), released("a", 2, 3), readBack(4, 5, "oa", 1)}, true},
	{"linearizability", []*op{acquired("a", 0, 1, 2), released("a", 2, 3), acquired("b", 4, 5, 1)}, true},
	{"linearizability", []*op{acquired("a", 0, 1, 1), released("a", 2, 3), renewed("a", 4, 5)}, true},
	{"linearizability", []*op{acquired("a", 0, 1, 1), rejected(released("a", 2, 3), 404, "not_held")}, true},
}

func TestCheckersFindViolations(t *testing.T) {
	for i, tc := range checkerCases {
		h := &history{ops: tc.ops}
		all := append(checkHistory(h), checkLinearizability(h).wrong...)
		found := false
		for _, w := range all {
			found = found || strings.HasPrefix(w, tc.property+":")
		}
		if found != tc.wrong {
			t.Errorf("case %d: found a violation of %s: got %v, want %v; all violations: %q", i, tc.property, found, tc.wrong, all)
		}
	}
}

// A missing response is not a violation while the node is impaired.
func TestCheckersExcuseImpairedNodes(t *testing.T) {
	yes, no := true, false
	h := &history{
		ops:    []*op{{Kind: acquire, Node: "n1", Return: ms(9000), Err: errNoResponse.Error()}},
		events: []event{{At: ms(8000), Node: "n1", Impairs: &yes}, {At: ms(8500), Node: "n1", Impairs: &no}},
	}
	if wrong := checkHistory(h); len(wrong) > 0 {
		t.Errorf("impaired node: got violations %q, want none", wrong)
	}
	h.ops[0].Node = "n2"
	if wrong := checkHistory(h); len(wrong) != 1 {
		t.Errorf("healthy node: got violations %q, want one", wrong)
	}
}

// The fence rejects every stale fencing token, but reports a violation only if the lease was valid.
func TestFenceRejectsStaleTokens(t *testing.T) {
	h := newHistory()
	f := fence{highest: map[string]uint64{}}
	future := h.now() + int64(time.Hour)
	f.write(h, &lease{lock: "db", token: 2, until: future})
	f.write(h, &lease{lock: "db", token: 1})
	if f.taken != 1 || f.late != 1 || len(f.wrong) != 0 {
		t.Errorf("got %+v, want one accepted write, one late write and no violation", &f)
	}
	if f.write(h, &lease{lock: "db", token: 1, until: future}); len(f.wrong) != 1 {
		t.Errorf("got %+v, want one violation", &f)
	}
}

// A run that has exercised nothing must fail.
func TestEmptyRunMissesAllMinimums(t *testing.T) {
	inj := &injector{tally: map[string]*tally{"kill -9": {tried: 3}}}
	if all := append((&coverage{}).shortfalls(2), inj.shortfalls()...); len(all) != 14 {
		t.Errorf("got shortfalls %q, want 14", all)
	}
	if all := (&redisWorkload{}).shortfalls(1); len(all) != 6 {
		t.Errorf("got Redis shortfalls %q, want 6", all)
	}
}
