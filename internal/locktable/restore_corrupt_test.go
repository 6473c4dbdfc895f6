package locktable

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"
)

// The checksums of a backup and of its snapshot come last, so Restore decodes a corrupt record
// before it can know. It must report the corruption all the same, and never panic.
func TestRestoreRejectsEveryFlippedBit(t *testing.T) {
	if testing.Short() {
		t.Skip("restores each snapshot once for each of its bits")
	}
	t.Parallel()
	for name, script := range map[string]string{
		"plain leases": "acquire k a ttl=60; acquire l b shared ttl=60",
		"session":      "session open s ttl=60; acquire k a session=s request=1; acquire l a session=s; release k",
		"set and pool": "acquire k set=a,b,c ttl=60; acquire l set=a,b,c needed=2 ttl=60 wait=60",
		"permits":      "limit a 9; acquire k a take=4 ttl=60; acquire l a take=2 ttl=60; acquire m a take=9 ttl=60 wait=60",
		"receipt":      "limit a 9 per=60; acquire k a take=2 ttl=1",
		"broken lease": "acquire k a ttl=60 lock-delay=60; break a token=1 reason=stuck",
		"stopping":     "session open s ttl=60; acquire k a session=s; end-sessions; renew k; acquire l b ttl=60; break b stop token=2 reason=stuck",
		"subtree":      "acquire k a/ tree=1 ttl=60; acquire l a/b ttl=60 wait=60",
		"task":         "task claim k a ttl=60; task claim l a ttl=60 wait=60",
		"marker":       "txn a a.acquire=k marker=m marker.ttl=60",
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			last, _ := apply(t, table, script)
			if !slices.Contains([]Code{Done, Granted, Waiting, Released}, last.Code) {
				t.Fatalf("the script ends with %s", showOutcome(last))
			}
			table.Apply(Time(time.Second), nil)
			data, err := snapshotBytes(table.Snapshot(), 10)
			if err != nil {
				t.Fatal(err)
			}

			for bit := range 8 * len(data) {
				corrupt := bytes.Clone(data)
				corrupt[bit/8] ^= 1 << (bit % 8)
				if _, err := Restore(bytes.NewReader(corrupt)); !errors.Is(err, ErrBadSnapshot) {
					t.Fatalf("bit %d of byte %d: got %v, want ErrBadSnapshot", bit%8, bit/8, err)
				}
			}
		})
	}
}

// One wrong byte can turn the ID of a marker into its value, which leaves the record well formed.
func TestRestoreRejectsAMarkerWithoutAnID(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "txn a a.acquire=k marker=m marker.ttl=60")
	data, err := snapshotBytes(table.Snapshot(), 10)
	if err != nil {
		t.Fatal(err)
	}

	const valueTag = 0x12                       // field 2, with a length
	tag := bytes.Index(data, markerID("m")) - 2 // the length lies between the tag and the ID
	data[tag] = valueTag

	if _, err := Restore(bytes.NewReader(data)); !errors.Is(err, ErrBadSnapshot) {
		t.Errorf("got %v, want ErrBadSnapshot", err)
	}
}
