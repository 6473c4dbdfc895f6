//go:build linux && torture

package torture

import (
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// fencedRegister is the resource that the Go clients' locks protect. It rejects a write whose
// fencing token is lower than the highest that it has seen for the lock. It is safe for concurrent
// use.
type fencedRegister struct {
	mu     sync.Mutex // guards the fields below
	newest map[string]uint64
	writes int
}

func (r *fencedRegister) write(lock string, token uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if token < r.newest[lock] {
		return false
	}
	r.newest[lock] = token
	r.writes++
	return true
}

// work keeps writing under the lease until over returns true or the lease ends. It returns the
// intervals in which the locks were certainly held, the number of renewals, and the number of
// writes that were rejected although the lease was valid.
func (r *fencedRegister) work(who string, lease *client.Lease, over func() bool) (intervals []interval, renewals, denied int) {
	begin, end := time.Duration(0), time.Duration(0)
	for deadline := lease.Deadline(); ; time.Sleep(5 * time.Millisecond) {
		now, ok := monotonic(), true
		for _, name := range lease.Names() {
			ok = r.write(name, lease.Token()) && ok
		}
		if lease.Err() != nil { // it may have ended before the write
			break
		}
		if !ok {
			denied++
		}
		if end = now; begin == 0 {
			begin = now
		}
		// more than the jitter of converting between clocks
		if d := lease.Deadline(); d.Sub(deadline) > 50*time.Millisecond {
			deadline, renewals = d, renewals+1
		}
		if over() {
			break
		}
	}
	if begin == 0 {
		return nil, 0, denied
	}
	for _, name := range lease.Names() {
		intervals = append(intervals, interval{name, lease.Token(), who, begin, end})
	}
	return intervals, renewals, denied
}
