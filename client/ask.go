package client

import (
	"sync"
	"time"
)

// Ask is another client's request that the holder finish up and release the lock. The holder is
// free to ignore it.
type Ask struct {
	Owner, Reason string
	Since         time.Time     // when the request was made, by the cluster's wall clock
	Within        time.Duration // how much time the holder is given, counted from Since
	DueIn         time.Duration // how much of Within was left when the server responded
}

// askBuffer passes the release requests for a lease to the application.
type askBuffer struct {
	mu     sync.Mutex // guards the fields below
	last   Ask        // the last one that was delivered
	newest chan Ask   // capacity 1; created on first use
}

func (b *askBuffer) channel() chan Ask {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.newest == nil {
		b.newest = make(chan Ask, 1)
	}
	return b.newest
}

// hasDelivered reports whether there has been a release request, even if it is unread.
func (b *askBuffer) hasDelivered() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.last != Ask{}
}

// deliver delivers each distinct release request once. asked may be nil.
func (b *askBuffer) deliver(asked *askJSON) {
	if asked == nil {
		return
	}

	ask := asked.ask()
	newest := b.channel()

	b.mu.Lock()
	defer b.mu.Unlock()
	alreadyDelivered := ask.Since.Equal(b.last.Since) && ask.Owner == b.last.Owner && ask.Reason == b.last.Reason
	if alreadyDelivered {
		return
	}
	b.last = ask

	select {
	case <-newest: // drop an unread request in favour of the newer one
	default:
	}
	newest <- ask
}
