package grant

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// recorder is an observer that records grants and ended leases.
type recorder []string

func (d *recorder) add(what string, c *Claim) {
	*d = append(*d, what+" "+strings.Trim(c.Key().Reveal(), "0"))
}

func (d *recorder) Granted(c *Claim) { d.add("granted", c) }
func (d *recorder) Ended(c *Claim, h EndReason, _ bool) {
	d.add(map[EndReason]string{Released: "released", Expired: "expired"}[h], c)
}
func (d *recorder) Left(c *Claim, _ EndReason)      { d.add("left", c) }
func (*recorder) Changing(*Lock)                    {}
func (*recorder) ChangingSession(*Session)          {}
func (*recorder) Forgotten(*Claim, EndReason, bool) {}
func (*recorder) Reshape(_ *Claim, f func())        { f() }
func (*recorder) SessionEnds(*Session, EndReason)   {}
func (*recorder) SessionEnded(*Session)             {}
func (*recorder) Serve(*Lock)                       {}
func (*recorder) Fire(Timer)                        {}
func request(key string, ttl time.Duration) *Request {
	return &Request{Key: Key([]byte(fmt.Sprintf("%032s", key))), TTL: ttl}
}

// A lock has one holder at a time, in order of arrival, and no lease outlasts its deadline.
func TestGrantsAreExclusiveAndFIFO(t *testing.T) {
	var d recorder
	table := New(&d)
	forever := WaitDeadlines{Until: Never, Grace: Never}
	a := table.Grant(LockRequest{Name: "db"}, request("a", 10))
	db := table.Lock("db")
	table.Queue(LockRequest{Lock: db}, request("b", 10), forever, false)
	table.Queue(LockRequest{Lock: db}, request("c", 10), forever, false)
	table.Advance(5)
	table.Remove(a, Released, true)
	table.Advance(14)
	table.Expire()
	table.Advance(15)
	table.Expire()
	if want := (recorder{"granted a", "released a", "granted b", "expired b", "granted c"}); !slices.Equal(d, want) {
		t.Errorf("%q, expected %q", d, want)
	}
	if c := db.Holders().First(); c.Token() != 3 || c.Deadline() != 25 {
		t.Errorf("token %d until %d", c.Token(), c.Deadline())
	}
	if err := table.Check(nil, nil, func(*Lock) {}); err != nil {
		t.Error(err)
	}
}

// No misuse of the API can create a second holder.
func TestNoSecondHolder(t *testing.T) {
	for name, wrong := range map[string]func(table *Table, held, waiter *Claim){
		"granting a lock that is held": func(table *Table, held, _ *Claim) {
			table.Grant(LockRequest{Lock: held.Lock()}, request("c", 10))
		},
		"re-entering with another session": func(table *Table, held, _ *Claim) {
			table.Reenter(held, request("c", 10))
		},
		"handing over to a waiter for another lock": func(table *Table, _, waiter *Claim) {
			table.HandOver(table.Grant(LockRequest{Name: "other"}, request("c", 10)), waiter)
		},
		"granting an existing lock as a new one": func(table *Table, _, _ *Claim) {
			table.Grant(LockRequest{Name: "db"}, request("c", 10))
		},
		"queueing for a permit of it": func(table *Table, held, _ *Claim) {
			table.Queue(LockRequest{Lock: held.Lock(), Size: 2}, request("c", 10), WaitDeadlines{Until: Never, Grace: Never}, false)
		},
		"using a lock that is forgotten": func(table *Table, _, _ *Claim) {
			old := table.Grant(LockRequest{Name: "other"}, request("c", 10))
			table.Remove(old, Released, true)
			table.Grant(LockRequest{Lock: old.Lock()}, request("d", 10))
		},
		"ending a hold twice": func(table *Table, _, _ *Claim) {
			old := table.Grant(LockRequest{Name: "other"}, request("c", 10))
			table.Remove(old, Released, true)
			table.Remove(old, Released, true)
		},
		"granting it to a session that has ended": func(table *Table, _, _ *Claim) {
			r := request("c", 0)
			r.Session = table.OpenSession(request("s", 0).Key, 10, Attrs{})
			table.EndSession(r.Session, Released)
			table.Grant(LockRequest{Name: "other"}, r)
		},
		"giving it as if it were a task lock": func(table *Table, _, waiter *Claim) {
			table.GrantTask(waiter)
		},
	} {
		t.Run(name, func(t *testing.T) {
			table := New(new(recorder))
			held := table.Grant(LockRequest{Name: "db"}, request("a", 10))
			waiter := table.Queue(LockRequest{Lock: held.Lock()}, request("b", 10), WaitDeadlines{Until: Never, Grace: Never}, false)
			defer func() {
				if recover() == nil || held.Lock().Holders().Len() != 1 {
					t.Errorf("%d holders", held.Lock().Holders().Len())
				}
			}()
			wrong(table, held, waiter)
		})
	}
}
