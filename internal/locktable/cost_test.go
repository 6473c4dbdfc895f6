package locktable

import (
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// workload is a series of commands that a careless search would make quadratic. It sends a number
// of commands that is proportional to n, against a state of size n.
type workload struct {
	name       string
	largest    int // the n that the default limits allow
	setup, run func(tb testing.TB, t *Table, n int)
}

// workloads are counted by TestWorkloadsAreLinear and timed by BenchmarkWorstCase.
var workloads = []workload{
	{
		"drain a tree for a session that holds items", defaultMaxKeys - 10,
		func(tb testing.TB, t *Table, n int) {
			apply(tb, t, "session open s ttl=1h")
			fill(tb, t, n, Granted, itemsOf("s", "t/a"))
			fill(tb, t, n, Granted, func(i int) *command.Acquire {
				return &command.Acquire{Name: fmt.Sprint("t/b", i), Ttl: int64(time.Second)}
			})
			apply(tb, t, "acquire t t/ tree=1 session=s wait=-1")
		},
		func(tb testing.TB, t *Table, n int) {
			t.Apply(Time(time.Second), nil) // the other clients' leases expire in one entry
			if s := t.Stats(); s.Holders != n+1 || s.Waiters != 0 {
				tb.Fatalf("got %+v, want the tree to be granted", s)
			}
		},
	},
	{
		"expire the sessions of all waiters for a pool", defaultMaxWaiters,
		func(tb testing.TB, t *Table, n int) {
			apply(tb, t, "acquire h set=a,b,c ttl=1h")
			for i := range n {
				apply(tb, t, fmt.Sprintf("session open s%d ttl=1; acquire k%d set=a,b,c needed=1 session=s%d wait=-1", i, i, i))
			}
			apply(tb, t, "acquire last set=a,b,c needed=1 ttl=9 wait=-1")
		},
		func(tb testing.TB, t *Table, _ int) {
			t.Apply(Time(time.Second), nil)
			if s := t.Stats(); s.Sessions != 0 || s.Waiters != 3 {
				tb.Fatalf("got %+v, want only the last pool to wait", s)
			}
		},
	},
	{
		"pass a tree with a session that holds other locks", defaultMaxKeys/2 - 10,
		func(tb testing.TB, t *Table, n int) {
			apply(tb, t, "session open s ttl=1h")
			fill(tb, t, n, Granted, itemsOf("s", "other/"))
			apply(tb, t, "acquire first t/first session=s; acquire t t/ tree=1 ttl=9 wait=-1")
		},
		func(tb testing.TB, t *Table, n int) { fill(tb, t, n, Granted, itemsOf("s", "t/")) },
	},
	{
		"head starts below a held tree", defaultMaxWaiters,
		func(tb testing.TB, t *Table, _ int) {
			holdAndWait(tb, t)
			apply(tb, t, "acquire t t/ tree=1 ttl=9")
		},
		func(tb testing.TB, t *Table, n int) { fill(tb, t, n, Waiting, randomHeadStarts("t/db")) },
	},
	{
		"head starts behind a waiting tree", defaultMaxWaiters,
		func(tb testing.TB, t *Table, _ int) {
			apply(tb, t, "acquire x t/x ttl=9; acquire t t/ tree=1 ttl=9 wait=-1 head-start=1h")
		},
		func(tb testing.TB, t *Table, n int) { fill(tb, t, n, Waiting, randomHeadStarts("t/db")) },
	},
	{
		"random head starts", defaultMaxWaiters,
		func(tb testing.TB, t *Table, _ int) { apply(tb, t, "acquire h db ttl=9") },
		func(tb testing.TB, t *Table, n int) { fill(tb, t, n, Waiting, randomHeadStarts("db")) },
	},
	{
		"two head starts of sessions that hold other locks", defaultMaxWaiters / 5,
		func(tb testing.TB, t *Table, n int) {
			apply(tb, t, "acquire h db ttl=9")
			for i := range n {
				apply(tb, t, fmt.Sprintf("session open s%d ttl=1h; acquire k%d own%d session=s%d", i, i, i, i))
			}
		},
		func(tb testing.TB, t *Table, n int) {
			fill(tb, t, n, Waiting, func(i int) *command.Acquire {
				return &command.Acquire{Name: "db", Session: pad(fmt.Sprint("s", i)), Wait: -1, HeadStart: int64(i%2+1) * int64(time.Second)}
			})
		},
	},
	{
		"head starts of sets while no session holds and waits", defaultMaxWaiters / 5,
		func(tb testing.TB, t *Table, _ int) {
			apply(tb, t, "session open holder ttl=1h; acquire h1 a session=holder; acquire h2 b session=holder")
			apply(tb, t, "session open waiter ttl=1h; acquire w a session=waiter wait=-1")
		},
		func(tb testing.TB, t *Table, n int) {
			single := randomHeadStarts("")
			fill(tb, t, n, Waiting, func(i int) *command.Acquire {
				cmd := single(i)
				cmd.Set = []*command.SetMember{{Name: "a"}, {Name: "b"}}
				return cmd
			})
		},
	},
	{
		"shared requests among shared waiters for a tree", MaxTreeWaiters,
		func(tb testing.TB, t *Table, _ int) { apply(tb, t, "acquire x t/x ttl=9") },
		func(tb testing.TB, t *Table, n int) {
			fill(tb, t, n, Waiting, func(int) *command.Acquire { return &command.Acquire{Name: "t/", Tree: true, Mode: Shared, Wait: -1} })
			fill(tb, t, 30*n, Granted, func(i int) *command.Acquire { return &command.Acquire{Name: fmt.Sprint("t/", i), Mode: Shared} })
			apply(tb, t, "release x")
		},
	},
	{
		"failed try-locks of a tree", MaxLocksBelow,
		func(tb testing.TB, t *Table, n int) { fillFiles(tb, t, n, Granted) },
		func(tb testing.TB, t *Table, n int) {
			fill(tb, t, n, Held, func(i int) *command.Acquire {
				if i%2 == 0 {
					return &command.Acquire{Set: []*command.SetMember{{Name: "db"}, {Name: "t/", Tree: true}}}
				}
				return &command.Acquire{Name: "t/", Tree: true}
			})
		},
	},
	{
		"requests for a tree that a quota rejects", MaxLocksBelow,
		func(tb testing.TB, t *Table, n int) {
			limited := putAccess("web", "lock:*")
			limited.GetPutAccessToken().GetAccessToken().MaxLocks = 1
			t.Apply(0, []*command.Command{limited})
			fill(tb, t, 1, Granted, func(int) *command.Acquire { return &command.Acquire{Name: "db", Owner: Verified("web", "")} })
			fillFiles(tb, t, n, Granted)
		},
		func(tb testing.TB, t *Table, n int) {
			fill(tb, t, n, ShareUsed, func(int) *command.Acquire {
				return &command.Acquire{Name: "t/", Tree: true, Wait: -1, Owner: Verified("web", "")}
			})
		},
	},
}

// itemsOf returns try-locks of a session for numbered names.
func itemsOf(session, prefix string) func(i int) *command.Acquire {
	return func(i int) *command.Acquire {
		return &command.Acquire{Name: fmt.Sprint(prefix, i), Session: pad(session)}
	}
}

// randomHeadStarts returns requests that wait for one lock, with head starts of up to a minute.
func randomHeadStarts(name string) func(int) *command.Acquire {
	rng := rand.New(rand.NewSource(1))
	return func(int) *command.Acquire {
		return &command.Acquire{Name: name, Wait: -1, HeadStart: rng.Int63n(int64(time.Minute))}
	}
}

// holdAndWait adds an unrelated session that could be part of a deadlock.
func holdAndWait(tb testing.TB, t *Table) {
	apply(tb, t, "session open busy ttl=1h; acquire b1 one session=busy; acquire b2 two ttl=9; acquire b3 two session=busy wait=-1")
}

// Ten times the size takes at most twelve times as many steps.
func TestWorkloadsAreLinear(t *testing.T) {
	t.Parallel()
	for _, w := range workloads {
		t.Run(w.name, func(t *testing.T) {
			cost := func(n int) int {
				table := newTable(DefaultSettings())
				w.setup(t, table, n)
				steps := 0
				table.grants.CountStepsIn(&steps)
				w.run(t, table, n)
				table.grants.CountStepsIn(nil)
				if err := table.CheckInvariants(); err != nil {
					t.Fatal(err)
				}
				if steps < n/2 {
					t.Fatalf("size %d counts only %d steps, so a search lacks its call of CountSteps", n, steps)
				}
				return steps + n // n is for the commands themselves
			}
			n := min(w.largest/10, 400)
			if testing.Short() {
				n = min(n, 100)
			}
			if small, large := cost(n), cost(10*n); large > 12*small {
				t.Errorf("size %d takes %d steps, and size %d takes %d", n, small, 10*n, large)
			}
		})
	}
}
