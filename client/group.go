package client

import "sync"

// group counts goroutines or operations in progress. Unlike with sync.WaitGroup, add may be called
// at any time, even concurrently with wait.
type group struct {
	mu    sync.Mutex // guards count
	count int
	idle  sync.Cond
}

func newGroup() *group {
	g := &group{}
	g.idle.L = &g.mu
	return g
}

func (g *group) add() {
	g.mu.Lock()
	g.count++
	g.mu.Unlock()
}

func (g *group) done() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.count--
	if g.count == 0 {
		g.idle.Broadcast()
	}
}

func (g *group) spawn(f func()) {
	g.add()
	go func() {
		defer g.done()
		f()
	}()
}

// wait blocks until the count is zero.
func (g *group) wait() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.count > 0 {
		g.idle.Wait()
	}
}
