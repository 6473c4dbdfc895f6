package locktable

import (
	"fmt"
	"slices"
)

// The model detects deadlocks by brute force. On a copy, it repeatedly ends all sessions that are
// not waiting and applies its usual grant rules. Any waiter that remains is deadlocked.

// mEdge is an edge of the wait-for graph.
type mEdge struct {
	from, to string
	wait     Wait
}

// who returns c's session, shared or private.
func (c *mClaim) who() string {
	if c.session != "" {
		return c.session
	}
	return c.key
}

// cloneClaims returns a copy of the model's claims, without deadlines or lock delays.
func (m *model) cloneClaims() *model {
	d := &model{settings: m.settings, mOperator: mOperator{level: m.level}, token: m.token, grants: m.grants, now: -1, mRates: mRates{endless: true}}
	for _, s := range m.sessions {
		d.sessions = append(d.sessions, &mSession{id: s.id, owner: s.owner})
	}
	twins := map[*mClaim]*mClaim{}
	for _, c := range m.claims {
		if m.onTask(c) {
			continue // task waiters are not part of deadlock detection
		}
		if c.per > 0 && d.rate(c.lock) == nil {
			d.rates = append(d.rates, &mRate{lock: c.lock, slots: c.slots, per: c.per})
		}
		x := *c
		x.wasWaiting, x.paused = !c.held, !c.held && !m.holdsBackTrees(c)
		twins[c] = &x
		d.claims = append(d.claims, &x)
	}
	for _, x := range d.claims {
		var group []*mClaim
		for _, c := range x.group {
			group = append(group, twins[c])
		}
		x.group = group
	}
	return d
}

// reduce ends sessions that are not waiting, until only waiting sessions remain.
func (m *model) reduce() {
	m.serve(m.locks()...)
	for {
		i := slices.IndexFunc(m.claims, func(c *mClaim) bool { return !m.waits(c.who()) })
		if i < 0 {
			return
		}
		who := m.claims[i].who()
		m.claims = slices.DeleteFunc(m.claims, func(c *mClaim) bool { return c.who() == who })
		m.serve(m.locks()...)
	}
}

func (m *model) waits(who string) bool {
	return slices.ContainsFunc(m.claims, func(c *mClaim) bool { return c.who() == who && !c.held })
}

// stuck returns the claims that would never end.
func (m *model) stuck() []*mClaim {
	d := m.cloneClaims()
	d.reduce()
	return d.claims
}

// deadlock returns the cycle that queueing these claims of one session would close, or nil.
func (m *model) deadlock(session string, wants []*mClaim) *Chain {
	if session == "" {
		return nil
	}
	end := m.reducedWith(wants)
	if !end.waits(session) {
		return nil
	}
	held := map[[2]string]bool{}
	for _, c := range m.claims {
		held[[2]string{c.key, c.lock}] = c.held
	}
	var graph []mEdge
	for _, c := range end.claims {
		if c.held || end.hasEarlierTwin(c) {
			continue
		}
		for _, b := range end.blockersOf(c) {
			w := Wait{Owner: end.effectiveOwner(c), Lock: c.lock, HeldBy: end.effectiveOwner(b), Queued: !held[[2]string{b.key, b.lock}]}
			if b.lock != c.lock {
				w.Via = b.lock
			}
			if !w.Queued {
				w.Token = b.token
			}
			graph = append(graph, mEdge{c.who(), b.who(), w})
		}
	}
	g := &mGraph{session, graph}
	cycle := g.cycle()
	if cycle != nil {
		m.graphs = append(m.graphs, g)
	}
	return cycle
}

func (m *model) hasEarlierTwin(c *mClaim) bool {
	for _, x := range m.waiters(c.lock) {
		if x == c || c.needed > 0 {
			return false
		}
		if x.needed == 0 && c.session != "" && x.session == c.session && x.mode == c.mode && c.slots == 0 {
			return true
		}
	}
	return false
}

// blockersOf returns the holders and earlier waiters that block the waiter c.
func (m *model) blockersOf(c *mClaim) []*mClaim {
	conflict := func(b *mClaim) bool { return b.slots > 0 || b.mode == Exclusive || c.mode == Exclusive }
	var out []*mClaim
	if !m.eligible(c.lock, c.mode, c.slots, c.take) {
		for _, h := range m.holders(c.lock) {
			if conflict(h) {
				out = append(out, h)
			}
		}
	}
	for _, w := range m.waiters(c.lock) {
		if w == c {
			break
		}
		if conflict(w) || w.group != nil || mRelated(m.allTrees, c.lock) {
			out = append(out, w)
		}
	}
	return append(out, m.blockers(c)...)
}

// mGraph is a wait-for graph and the requesting session.
type mGraph struct {
	asker string
	edges []mEdge
}

// cycle returns a shortest cycle through the requester, or nil.
func (g *mGraph) cycle() *Chain {
	type path struct {
		at    string
		steps []Wait
	}
	seen := map[string]bool{}
	for paths := []path{{at: g.asker}}; len(paths) > 0; paths = paths[1:] {
		p := paths[0]
		for _, e := range g.edges {
			if e.from != p.at || seen[e.to] {
				continue
			}
			steps := append(slices.Clone(p.steps), e.wait)
			if e.to == g.asker {
				return &Chain{Waits: steps}
			}
			seen[e.to] = true
			paths = append(paths, path{e.to, steps})
		}
	}
	return nil
}

// has reports whether c is a cycle through the requester.
func (g *mGraph) has(c *Chain) bool {
	at := map[string]bool{g.asker: true}
	for _, w := range c.Waits {
		next := map[string]bool{}
		for _, e := range g.edges {
			if at[e.from] && e.wait == w {
				next[e.to] = true
			}
		}
		at = next
	}
	return at[g.asker]
}

// checkCycles checks that each cycle reported in this entry exists in the model's graph.
func (m *model) checkCycles(outs []Outcome) error {
	i := 0
	for _, o := range outs {
		if o.Cycle == nil {
			continue
		}
		if i == len(m.graphs) {
			return fmt.Errorf("the model has no such cycle: %s", showChain(o.Cycle))
		}
		g := m.graphs[i]
		i++
		if g != nil && !g.has(o.Cycle) {
			return fmt.Errorf("no cycle: %s\nwait-for graph: %+v", showChain(o.Cycle), g.edges)
		}
	}
	return nil
}

// checkProgress checks that no waiter is deadlocked.
func (m *model) checkProgress() error {
	if slices.ContainsFunc(m.claims, func(c *mClaim) bool { return m.loose[c.session] }) {
		return nil // the lock that a pool request gets is unpredictable
	}
	for _, c := range m.claims {
		if !c.held && c.session != "" && len(m.claimsOf(c.session)) > 1 {
			if left := m.stuck(); len(left) > 0 {
				return fmt.Errorf("%d claims are deadlocked, including %s on %s", len(left), left[0].key, left[0].lock)
			}
			return nil
		}
	}
	return nil
}

// reducedWith returns the claims that would never end if wants were queued.
func (m *model) reducedWith(wants []*mClaim) *model {
	asked := m.cloneClaims()
	asked.limits = m.limits // so that the second copy knows which of wants are paused
	for _, c := range wants {
		asked.enqueue(c)
		asked.claims = append(asked.claims, c)
	}
	end := asked.cloneClaims()
	end.allTrees = append(m.trees(), asked.trees()...)
	end.reduce()
	return end
}
