package raftutil

import "sync"

// Mutex is a lock that may be held while waiting for other nodes. Unlike with a sync.Mutex,
// goroutines that are blocked on it let the clock of a synctest bubble advance.
type Mutex chan struct{}

// NewMutex returns an unlocked Mutex.
func NewMutex() Mutex { return make(Mutex, 1) }

// Lock locks m.
func (m Mutex) Lock() { m <- struct{}{} }

// Unlock unlocks m.
func (m Mutex) Unlock() { <-m }

func (m Mutex) tryLock() bool {
	select {
	case m <- struct{}{}:
		return true
	default:
		return false
	}
}

// gate tracks calls in progress, so that shutdown can reject new ones and wait for the rest.
type gate struct {
	mu     sync.Mutex // guards closed, and orders enter before close
	closed bool
	active sync.WaitGroup
}

// enter returns false if the gate is closed.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.active.Add(1)
	return true
}

func (g *gate) leave() { g.active.Done() }

func (g *gate) close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.active.Wait()
}
