package redis

import (
	"strings"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Frontend serves all clients of this protocol on one node.
type Frontend struct {
	scripts scripts
	auxKeys auxKeys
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

// watchReleases wakes the watch whenever a hold ends, through whatever protocol, until stop is called. The lock may not be free then.
func (f *Frontend) watchReleases(svc *service.Service, w watch) (stop func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w.prefix {
		f.prefixes[&w] = struct{}{}
	} else {
		if f.watches[w.name] == nil {
			f.watches[w.name] = make(map[*watch]struct{})
		}
		f.watches[w.name][&w] = struct{}{}
	}
	if f.end == nil {
		f.end = svc.WatchReleases(f.wake)
	}
	return func() { f.forget(&w) }
}

func (f *Frontend) forget(w *watch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.prefixes, w)
	if delete(f.watches[w.name], w); len(f.watches[w.name]) == 0 {
		delete(f.watches, w.name)
	}
	if len(f.watches)+len(f.prefixes) == 0 && f.end != nil {
		f.end()
		f.end = nil
	}
}

// wake wakes the watches of a lock; "": all watches.
func (f *Frontend) wake(lock string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for w := range f.watches[lock] {
		w.wake(lock)
	}
	for w := range f.prefixes {
		if strings.HasPrefix(lock, w.name) {
			w.wake(lock)
		}
	}
	if lock != "" {
		return
	}
	for name, watches := range f.watches {
		for w := range watches {
			w.wake(name)
		}
	}
}
