package storage

import "github.com/hashicorp/raft"

// OpenVolatile returns a Store that keeps everything in memory. It starts no goroutines and does
// not validate o.Name.
func OpenVolatile(o Options) *Store {
	o = o.withDefaults()
	name := o.Name
	if name == "" {
		name = defaultName()
	}
	g := newGuard(o)
	m := newMemLog()
	return &Store{
		o:      o,
		id:     newIdentity(name),
		g:      g,
		log:    &logStore{in: m, g: g, path: "the log in memory"},
		stable: &stableStore{in: raft.NewInmemStore(), g: g},
		snaps:  &memSnapshots{},
		stop:   make(chan struct{}),
	}
}
