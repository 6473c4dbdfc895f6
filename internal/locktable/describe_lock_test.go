package locktable

import (
	"testing"
	"time"
)

// A lock reports how many waiters for related locks it blocks. Only conflicting claims count.
func TestLockCountsTheWaitersThatItBlocks(t *testing.T) {
	const (
		treeWriter  = "acquire tw a/ tree=1 ttl=60 wait=50;"
		treeReader  = "acquire tr a/ shared tree=1 ttl=60 wait=50;"
		sessionTree = "acquire st a/ tree=1 session=s wait=50;"
		otherFile   = "acquire y a/y ttl=60;" // keeps the tree from being granted
		readerBelow = "acquire ry a/y shared ttl=60 wait=50;"
	)
	for name, c := range map[string]struct {
		setup, lock string
		want        int
	}{
		"a writer blocks a tree's reader": {"acquire x a/x ttl=60;" + treeReader, "a/x", 1},
		"a reader blocks a tree's writer": {"acquire x a/x shared ttl=60;" + treeWriter, "a/x", 1},
		"a reader does not block a tree's reader": {
			"acquire x a/x shared ttl=60;" + otherFile + treeReader, "a/x", 0,
		},
		"a writer blocks another session": {"acquire x a/x ttl=60;" + sessionTree, "a/x", 1},
		"a reentrant writer does not block its session": {
			"acquire x1 a/x session=s; acquire x2 a/x session=s;" + otherFile + sessionTree, "a/x", 0,
		},
		"the only reader does not block its session": {
			"acquire x a/x shared session=s;" + otherFile + sessionTree, "a/x", 0,
		},
		"a second reader blocks the session of the first": {
			"acquire x1 a/x shared session=s; acquire x2 a/x shared ttl=60;" + sessionTree, "a/x", 1,
		},

		"a tree's writer blocks a reader": {"acquire t a/ tree=1 ttl=60;" + readerBelow, "a/", 1},
		"a tree's holder does not block its session": {
			"acquire t a/ tree=1 session=s; acquire h b ttl=60; acquire both set=a/x,b session=s wait=50", "a/", 0,
		},
		"a waiting writer blocks a later reader": {otherFile + treeWriter + readerBelow, "a/", 1},
		"a waiting reader blocks a later writer": {otherFile + treeReader + "acquire x a/x ttl=60 wait=50", "a/", 1},
		"a waiter does not block an earlier one": {otherFile + readerBelow + treeWriter, "a/", 0},
		"a waiter blocks another session":        {otherFile + treeWriter + "acquire x a/x session=s wait=50", "a/", 1},
		"a waiter does not block its session":    {otherFile + sessionTree + "acquire x a/y session=s wait=50", "a/", 0},
		"a tree's lock delay blocks a reader": {
			"acquire t a/ tree=1 ttl=60 lock-delay=9; break a/ token=$LAST;" + readerBelow, "a/", 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			apply(t, table, "session open s ttl=60")
			if last, _ := apply(t, table, c.setup); last.Code != Waiting {
				t.Fatalf("the last request got %s, want Waiting", showOutcome(last))
			}
			if lock, known := table.Lock(c.lock, 0); !known || lock.Blocking != c.want {
				t.Errorf("got %+v, want Blocking = %d", lock, c.want)
			}
		})
	}
}

// A reentrant lease follows newer ones in the list of holders. A restored table must not mistake its
// fencing token for the newest.
func TestNewestTokenSurvivesARestore(t *testing.T) {
	live := newTable(testSettings())
	apply(t, live, `session open s ttl=60
		acquire first db shared session=s
		acquire second db shared ttl=60
		acquire again db shared session=s`)

	restored, err := snapshotRestore(live)
	if err != nil {
		t.Fatal(err)
	}
	if got := restored.Newest("db", 0); got != 2 {
		t.Errorf("got fencing token %d, want 2", got)
	}
}

// An access token answers for the lock delay that its lease leaves, but not for later uses of the lock.
func TestChargeEndsWithTheLockDelay(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "acquire k1 db ttl=1 lock-delay=1 owner="+Verified("web", "ann"))
	table.Apply(Time(time.Second), nil)
	if lock, _ := table.Lock("db", 0); lock.ChargedTo != "web" {
		t.Fatalf("during the lock delay: got ChargedTo %q, want web", lock.ChargedTo)
	}

	apply(t, table, "limit db 1") // keeps the lock in the table
	table.Apply(Time(2*time.Second), nil)
	apply(t, table, "limit db 5 per=100; acquire k2 db ttl=60; release k2; limit db")
	if lock, _ := table.Lock("db", 0); lock.Taken != 1 || lock.ChargedTo != "" {
		t.Errorf("got %+v, want one used permit that is charged to nobody", lock)
	}
}
