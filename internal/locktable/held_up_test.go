package locktable

import "testing"

// In each row, "customer" is held, and the queue is the one of the semaphore "vendor".
func TestNeedlessWait(t *testing.T) {
	const first = "acquire a set=customer,vendor ttl=60 wait=60\n"
	for name, row := range map[string]struct {
		waiters string
		want    bool
	}{
		"no waiter":                {"", false},
		"no later waiter":          {first, false},
		"a single lock behind":     {first + "acquire b vendor ttl=60 wait=60", true},
		"the same set behind":      {first + "acquire b set=customer,vendor ttl=60 wait=60", false},
		"a pool of one behind":     {first + "acquire b set=customer,vendor needed=1 ttl=60 wait=60", true},
		"a pool that needs it all": {first + "acquire b set=customer,vendor needed=2 ttl=60 wait=60", false},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			apply(t, table, "limit vendor 5; acquire h customer ttl=60\n"+row.waiters)
			if wait, got := table.NeedlessWait("vendor"); got != row.want || got && wait.Lock != "customer" {
				t.Errorf("got %+v and %t, want %t", wait, got, row.want)
			}
		})
	}
}
