//go:build linux && torture

package torture

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// This file has an operator who force-releases leases, and the clients that hold them (S16).

const (
	evictedClients = 3
	// forceRelease is the kind of op that makes a lease stopping.
	forceRelease = "force-release"
)

// eviction names the lease of a force-release. Such an op has no Lock and no Key, so the other
// checkers expect the lease to last as if nothing had happened, which is the guarantee.
type eviction struct {
	Lock  string `json:"lock"`
	Token uint64 `json:"token"` // the fencing token
}

func (e eviction) request() (method, path, body string) {
	return http.MethodDelete, fmt.Sprintf("/v1/locks/%s/holders?reason=test&only_token=%d", e.Lock, e.Token), ""
}

// evictHolder force-releases the current lease of the lock, if there is one.
func (w *worker) evictHolder() {
	defer w.rest(100, 900)

	lock := w.load.name("evict", 0)
	seen := w.do(context.Background(), &op{Client: w.id, Node: w.endpoints.any(w.rand), Kind: read, Lock: lock})
	if seen.HolderToken == 0 {
		return
	}
	target := eviction{Lock: lock, Token: seen.HolderToken}
	w.do(context.Background(), &op{Client: w.id, Node: w.endpoints.any(w.rand), Kind: forceRelease, Eviction: target})
}

// workUntilEvicted waits for the lock, and works until a renewal fails. Like real work, it takes a
// while to stop. It then usually releases the lock, and reads it.
func (w *worker) workUntilEvicted() {
	defer w.rest(20, 120)
	h := w.newLease(w.load.name("evict", 0), 2*time.Second, nil)
	if !w.acquire(h, 3*time.Second) {
		return
	}

	for range 4 {
		w.write(h)
		w.rest(50, 300)
		if !w.renew(h) {
			break
		}
	}
	w.rest(5, 300)
	w.write(h)

	if w.rand.IntN(8) > 0 {
		w.release(h)
		w.readLock(h.lock)
	}
}
