package redis

import (
	"strings"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Frontend serves all clients of this protocol on one node.
type Frontend struct {
	scripts scripts
	notes   notes
	asking  asking

	mu       sync.Mutex // guards what follows
	watches  map[string]map[*watch]struct{}
	prefixes map[*watch]struct{}
	end      func() // stops listening to the desk; nil while there are no watches
}

// watch calls wake when a hold of the lock with that name ends or, with a prefix, of any lock whose name begins with it. wake must be fast.
type watch struct {
	name   string
	prefix bool
	wake   func(lock string)
}

// New returns a door.
func New() *Frontend {
	return &Frontend{watches: make(map[string]map[*watch]struct{}), prefixes: make(map[*watch]struct{})}
}

// whenFree wakes the watch whenever a hold ends, through whatever protocol, until stop is called. The lock may not be free then.
func (d *Frontend) whenFree(at *service.Service, w watch) (stop func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if w.prefix {
		d.prefixes[&w] = struct{}{}
	} else {
		if d.watches[w.name] == nil {
			d.watches[w.name] = make(map[*watch]struct{})
		}
		d.watches[w.name][&w] = struct{}{}
	}
	if d.end == nil {
		d.end = at.WatchReleases(d.wake)
	}
	return func() { d.forget(&w) }
}

func (d *Frontend) forget(w *watch) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.prefixes, w)
	if delete(d.watches[w.name], w); len(d.watches[w.name]) == 0 {
		delete(d.watches, w.name)
	}
	if len(d.watches)+len(d.prefixes) == 0 && d.end != nil {
		d.end()
		d.end = nil
	}
}

// wake wakes the watches of a lock; "": all watches.
func (d *Frontend) wake(lock string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for w := range d.watches[lock] {
		w.wake(lock)
	}
	for w := range d.prefixes {
		if strings.HasPrefix(lock, w.name) {
			w.wake(lock)
		}
	}
	if lock != "" {
		return
	}
	for name, watches := range d.watches {
		for w := range watches {
			w.wake(name)
		}
	}
}
