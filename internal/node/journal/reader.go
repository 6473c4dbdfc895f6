package journal

import (
	"context"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
)

// Reader reads events in log order. It is not safe for concurrent use.
type Reader struct {
	journal  *Journal
	stopping <-chan struct{}
	position ID
	names    NameFilter
	want     func(*locktable.Event) bool
	missed   bool // the next call to Next returns ErrMissed
}

// NewReader returns a reader of the events that follow after and that want accepts. want is called
// with the journal locked and must be fast. Next fails with ErrStopping once stopping is closed.
func (j *Journal) NewReader(after ID, want func(*locktable.Event) bool, stopping <-chan struct{}) *Reader {
	return &Reader{journal: j, stopping: stopping, position: after, names: allNames, want: want}
}

// MarkMissed makes the next call to Next return ErrMissed.
func (r *Reader) MarkMissed() { r.missed = true }

// Only restricts the reader to the given names. Events on other names then cost it nothing.
func (r *Reader) Only(names NameFilter) { r.names = names }

// At returns the ID from which another reader could continue. It also moves past unwanted events.
func (r *Reader) At() ID { return r.position }

// Next returns up to limit events. It waits for the first one, and returns none after timeout.
// After ErrMissed, the next call continues with the oldest event that is still available.
func (r *Reader) Next(ctx context.Context, limit int, timeout time.Duration) ([]Event, error) {
	if r.missed {
		r.missed = false
		return nil, ErrMissed
	}

	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		events, next, sub, err := r.journal.read(r.position, limit, r.names, r.want)
		r.position = next
		if sub == nil {
			return events, err
		}

		woken := false
		select {
		case <-sub.woken:
			woken = true
		case <-timer.C:
		case <-ctx.Done():
			err = ctx.Err()
		case <-r.stopping:
			err = nodeerr.ErrStopping
		}

		r.position = r.journal.unsubscribe(sub, r.position)
		if !woken {
			return nil, err
		}
	}
}
