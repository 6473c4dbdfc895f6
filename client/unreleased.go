package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
)

// maxRequestDelay is how late an acquire may arrive, from a paused node or by TCP retransmission.
const maxRequestDelay = 2 * time.Minute

// unreleased holds the lock keys of a session that the application has given up, until the server
// confirms that they hold nothing. Their locks would never expire, because the session's renewals
// keep them alive, so the session retries their releases after each renewal.
type unreleased struct {
	mu    sync.Mutex // guards byKey and the fields of its entries
	byKey map[string]*pendingRelease
	// retrying is held while the releases are retried.
	retrying sync.Mutex
}

// pendingRelease is a release that the server has not confirmed.
type pendingRelease struct {
	key string
	// settled is the instant from which a key that holds nothing will not get a lock either.
	settled instant
	// inProgress is closed when the current call for the release has ended, and is nil between calls.
	inProgress chan struct{}
}

// add records that the caller is about to release key. The caller must then call finish.
func (u *unreleased) add(key string, settled instant) *pendingRelease {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byKey == nil {
		u.byKey = map[string]*pendingRelease{}
	}
	p := &pendingRelease{key: key, settled: settled, inProgress: make(chan struct{})}
	u.byKey[key] = p
	return p
}

// finish records the result of a call for p.
func (u *unreleased) finish(p *pendingRelease, res result, now instant) {
	u.mu.Lock()
	defer u.mu.Unlock()
	close(p.inProgress)
	p.inProgress = nil
	holdsNothing := res.response != nil || (res.err == nil && errors.Is(res.problem, ErrLost) && now >= p.settled)
	if holdsNothing && u.byKey[p.key] == p {
		delete(u.byKey, p.key)
	}
}

// withdraw stops releasing a lock key with which the application acquires again. The server would
// return the old grant, and a later release would free it under its new holder. For the same reason,
// withdraw waits for a call that is in progress. If ctx ends first, the release stays pending, so
// that the next acquire waits too.
func (u *unreleased) withdraw(ctx context.Context, key string) {
	for ctx.Err() == nil {
		u.mu.Lock()
		p := u.byKey[key]
		if p == nil || p.inProgress == nil {
			delete(u.byKey, key)
			u.mu.Unlock()
			return
		}
		inProgress := p.inProgress
		u.mu.Unlock()
		select {
		case <-inProgress:
		case <-ctx.Done():
		}
	}
}

// retry sends the failed releases again, one at a time and in the background.
func (u *unreleased) retry(c *Client) {
	u.mu.Lock()
	all := slices.Collect(maps.Values(u.byKey))
	u.mu.Unlock()
	if len(all) == 0 {
		return
	}
	c.inBackground(func(ctx context.Context) {
		if !u.retrying.TryLock() {
			return
		}
		defer u.retrying.Unlock()
		for _, p := range all {
			if u.startRetry(p) {
				res := c.release(ctx, releaseKeyRequest(p.key))
				u.finish(p, res, c.clock.now())
			}
		}
	})
}

// startRetry marks p as in progress. It returns false if p already is, or is no longer pending.
func (u *unreleased) startRetry(p *pendingRelease) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byKey[p.key] != p || p.inProgress != nil {
		return false
	}
	p.inProgress = make(chan struct{})
	return true
}
