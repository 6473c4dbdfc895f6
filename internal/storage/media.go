package storage

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// Media is a simulated disk that replaces the data directory, so that a test controls which writes
// fail and what survives a crash. A write is durable once it has returned nil.
type Media interface {
	Log() raft.LogStore
	Stable() raft.StableStore
	Snapshots() raft.SnapshotStore
	// Identity returns the bytes last passed to SaveIdentity, or nil. Neither method may block.
	Identity() []byte
	SaveIdentity(id []byte) error
	// Ended reports whether the simulated process has exited. Its goroutines may still be running.
	Ended() bool
	// Full reports whether the disk is nearly full.
	Full() bool
}

// OpenOn opens a Store on m instead of o.Dir. As with Open, the Store is fail-stop, detects hung
// writes, and keeps the identity that it was given at its first start.
func OpenOn(o Options, m Media) (*Store, error) {
	o = o.withDefaults()
	id, err := identifyOn(m, o.Name)
	if err != nil {
		return nil, err
	}
	g := newGuard(o)
	s := &Store{
		o: o, id: id, g: g, media: m,
		log:    &logStore{in: m.Log(), g: g, path: "the log"},
		stable: &stableStore{in: m.Stable(), g: g},
		snaps:  &mediaSnapshots{SnapshotStore: m.Snapshots(), g: g},
		stop:   make(chan struct{}),
	}
	s.running.Go(func() { g.watchdog(o.HangTimeout).watch(s.stop) })
	return s, nil
}

// identifyOn reads the identity from m, or creates one.
func identifyOn(m Media, name string) (identity, error) {
	saved := m.Identity()
	if saved == nil {
		if name == "" {
			name = defaultName()
		}
		id := newIdentity(name)
		return id, m.SaveIdentity(id.encode())
	}
	id, err := parseIdentity("the identity", string(saved))
	if err != nil {
		return id, err
	}
	return id, matchName(name, id.name)
}

// mediaStable is a stableStore that suppresses errors once the simulated process has exited. Its
// Raft goroutines are still running, and would panic if they could not persist the term or vote.
type mediaStable struct {
	*stableStore
	m Media
}

func (s *mediaStable) Set(key, val []byte) error {
	if err := s.stableStore.Set(key, val); err != nil && !s.m.Ended() {
		return err
	}
	return nil
}

func (s *mediaStable) SetUint64(key []byte, val uint64) error {
	if err := s.stableStore.SetUint64(key, val); err != nil && !s.m.Ended() {
		return err
	}
	return nil
}

// GetUint64 returns 0 once the process has exited. The disk may have the newer term of the next
// process by then, and Raft would panic when it finds that it is about to lower that term.
func (s *mediaStable) GetUint64(key []byte) (uint64, error) {
	val, err := s.stableStore.GetUint64(key)
	if s.m.Ended() {
		return 0, nil
	}
	return val, err
}

// mediaSnapshots puts snapshot writes under the guard, as snapshotStore does.
type mediaSnapshots struct {
	raft.SnapshotStore
	g *guard
}

func (s *mediaSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	n, err := s.g.begin("create a snapshot")
	if err != nil {
		return nil, err
	}
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err := s.end(n, err); err != nil {
		return nil, err
	}
	return &mediaSink{SnapshotSink: sink, store: s}, nil
}

// end completes operation n. Running out of disk space does not fail the Store.
func (s *mediaSnapshots) end(n int, err error) error {
	if noSpace(err) {
		s.g.untrack(n)
		return err
	}
	return s.g.end(n, err)
}

type mediaSink struct {
	raft.SnapshotSink
	store *mediaSnapshots
}

var _ io.Writer = (*mediaSink)(nil)

func (s *mediaSink) Write(p []byte) (int, error) {
	n, err := s.store.g.begin("write a snapshot")
	if err != nil {
		return 0, err
	}
	written, err := s.SnapshotSink.Write(p)
	return written, s.store.end(n, err)
}

func (s *mediaSink) Close() error {
	n, err := s.store.g.begin("finish a snapshot")
	if err != nil {
		return errors.Join(err, s.Cancel())
	}
	return s.store.end(n, s.SnapshotSink.Close())
}
