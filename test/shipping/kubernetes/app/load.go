//go:build linux && kubernetes

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
)

const (
	contenders = 3
	holders    = 3
	ttl        = 10 * time.Second
	holdFor    = 200 * time.Millisecond
)

// load has contenders that take turns with one lock, and holders that each keep a lease.
type load struct {
	mu        sync.Mutex
	counters  counters
	inside    map[*dd.Lease]bool // the leases of the contenders that have not begun to release
	lastToken uint64
}

// counters are totals since the start.
type counters struct {
	Grants, Overlaps, TokensBackwards, FailedCalls, LostLeases int
	LastError                                                  string
}

func runLoad() error {
	l := &load{inside: map[*dd.Lease]bool{}}
	for i := range contenders + holders {
		client, err := dd.New(nil)
		if err != nil {
			return err
		}
		go func() {
			for {
				if i < contenders {
					l.contend(client)
				} else {
					l.hold(client, fmt.Sprintf("load/held-%d", i))
				}
			}
		}()
	}
	for out := json.NewEncoder(os.Stdout); ; time.Sleep(time.Second) {
		l.mu.Lock()
		current := l.counters
		l.mu.Unlock()
		if err := out.Encode(current); err != nil {
			return err
		}
	}
}

func (l *load) contend(client *dd.Client) {
	lease, err := client.Lock(context.Background(), "load/shared", dd.TTL(ttl))
	if err != nil {
		l.count(&l.counters.FailedCalls, err)
		return
	}
	l.enter(lease)
	time.Sleep(holdFor)
	l.leave(lease)
	if err := lease.Unlock(context.Background()); err != nil {
		l.count(&l.counters.FailedCalls, err)
	}
}

func (l *load) enter(lease *dd.Lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for other := range l.inside {
		if other.Remaining() > 0 {
			l.counters.Overlaps++
		}
	}
	if lease.Token() <= l.lastToken {
		l.counters.TokensBackwards++
	}
	l.counters.Grants++
	l.inside[lease], l.lastToken = true, lease.Token()
}

func (l *load) leave(lease *dd.Lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.inside, lease)
}

func (l *load) hold(client *dd.Client, name string) {
	lease, err := client.Lock(context.Background(), name, dd.TTL(ttl))
	if err != nil {
		l.count(&l.counters.FailedCalls, err)
		return
	}
	<-lease.Lost()
	l.count(&l.counters.LostLeases, lease.Err())
}

// count records a failure, and pauses before the caller tries again.
func (l *load) count(counter *int, err error) {
	l.mu.Lock()
	*counter++
	l.counters.LastError = fmt.Sprint(err)
	l.mu.Unlock()
	time.Sleep(time.Second)
}
