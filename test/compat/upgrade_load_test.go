//go:build linux && compat

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// A load is a set of clients that use random nodes, and retry on another while one restarts. Any
// other failure fails the test.
type load struct {
	t       *testing.T
	cluster group
	ctx     context.Context
	cancel  context.CancelFunc
	clients sync.WaitGroup
	paused  sync.RWMutex // held for reading during each round of a client

	grants, runs atomic.Int64

	mu               sync.Mutex // guards all below
	holder           string     // the lock key that holds the contended lock, or ""
	lastFencingToken uint64
	completed        map[string]bool // the scheduled times whose run has succeeded
}

// startLoad starts clients that compete for a lock, and others that compete for a scheduled task.
func startLoad(t *testing.T, cluster group) *load {
	l := &load{t: t, cluster: cluster, completed: map[string]bool{}}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	t.Cleanup(l.stop)
	for range 3 {
		l.repeat(l.holdLock)
		l.repeat(l.runTask)
	}
	return l
}

func (l *load) stop() {
	l.cancel()
	l.clients.Wait()
}

// spawn runs a client, which may fail only because the load has stopped.
func (l *load) spawn(client func() error) {
	l.clients.Go(func() {
		if err := client(); err != nil && l.ctx.Err() == nil {
			l.t.Error(err)
		}
	})
}

func (l *load) repeat(round func() error) {
	l.spawn(func() (err error) {
		for ; err == nil; time.Sleep(pollInterval) {
			l.paused.RLock()
			err = round()
			l.paused.RUnlock()
		}
		return err
	})
}

func (l *load) whilePaused(f func()) {
	l.paused.Lock()
	defer l.paused.Unlock()
	f()
}

// awaitProgress waits for another grant of the lock and another run of the task.
func (l *load) awaitProgress(t *testing.T) {
	t.Helper()
	grants, runs := l.grants.Load(), l.runs.Load()
	eventually(t, func() error {
		if !t.Failed() && (l.grants.Load() == grants || l.runs.Load() == runs) {
			return errors.New("the load makes no progress")
		}
		return nil
	})
}

// call sends r until it has a final response, which it decodes. It continues a long poll.
func (l *load) call(r request) (reply, error) {
	for isRetry := false; l.ctx.Err() == nil; isRetry = true {
		n := l.cluster[rand.IntN(len(l.cluster))]
		status, body, err := n.send(r)
		wasReleasedByEarlierTry := isRetry && r.method == http.MethodDelete && status == http.StatusNotFound
		switch {
		case err != nil, status == http.StatusServiceUnavailable:
			time.Sleep(pollInterval)
		case wasReleasedByEarlierTry:
			return reply{}, nil
		case status == http.StatusOK, status == http.StatusAccepted:
			var got reply
			if err := json.Unmarshal(body, &got); err != nil || !got.Waiting {
				return got, err
			}
		default:
			return reply{}, fmt.Errorf("%s: %s %s: status %d: %s", n.name, r.method, r.path, status, body)
		}
	}
	return reply{}, l.ctx.Err()
}

// holdLock acquires, renews and releases the contended lock.
func (l *load) holdLock() error {
	const path = "/v1/locks/contended"
	key := harness.NewKey()
	granted, err := l.call(post(path, fields{
		"key": key, "ttl": leaseTTL, "wait": -1, "poll": 1, "metadata": strings.Repeat(key, 30),
	}))
	if err != nil {
		return err
	}
	l.mu.Lock()
	if l.holder != "" || granted.FencingToken <= l.lastFencingToken {
		l.t.Errorf("granted the fencing token %d after %d, whose holder is %q", granted.FencingToken, l.lastFencingToken, l.holder)
	}
	l.holder, l.lastFencingToken = key, granted.FencingToken
	l.mu.Unlock()
	if _, err := l.call(post(path+"/renew", fields{"key": key})); err != nil {
		return err
	}
	l.mu.Lock()
	l.holder = ""
	l.mu.Unlock()
	l.grants.Add(1)
	_, err = l.call(request{method: http.MethodDelete, path: path, lockKey: key})
	return err
}

// runTask runs a task that is due every second, unless another client does.
func (l *load) runTask() error {
	const path = "/v1/tasks/contended"
	key := harness.NewKey()
	claim, err := l.call(post(path, fields{"key": key, "ttl": leaseTTL, "every": 1, "wait": -1, "poll": 1}))
	if err != nil || claim.Status != "claimed" {
		return err
	}
	l.mu.Lock()
	if l.completed[claim.Slot.Start] {
		l.t.Errorf("the task runs twice for the scheduled time %q", claim.Slot.Start)
	}
	l.completed[claim.Slot.Start] = true
	l.mu.Unlock()
	l.runs.Add(1)
	_, err = l.call(post(path+"/complete", fields{"key": key}))
	return err
}
