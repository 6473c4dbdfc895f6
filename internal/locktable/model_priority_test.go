package locktable

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// Head starts in the model.

// mRank orders waiters. Those from below level 5 have the lowest.
type mRank struct {
	time Time
	seq  uint64
}

var mUnranked = mRank{time: math.MinInt64}

func (a mRank) before(b mRank) bool { return a.time < b.time || a.time == b.time && a.seq < b.seq }

// arrive sets m.newcomer for an acquire, with the head start that it asks for or inherits.
func (m *model) arrive(a *command.Acquire) {
	m.newcomer, m.inherited = mClaim{session: a.GetSession()}, 0
	switch {
	case a.GetSession() != "" && m.waitsForLock(a.GetSession()):
		m.setHeadStart(&m.newcomer, 0)
	case a.GetSession() != "" && m.level >= 6:
		m.inherited = m.inheritedHeadStart(a)
		fallthrough
	default:
		m.setHeadStart(&m.newcomer, max(time.Duration(a.GetHeadStart()), m.inherited))
	}
}

// setHeadStart ranks c, which is about to get the next sequence number.
func (m *model) setHeadStart(c *mClaim, headStart time.Duration) {
	c.headStart, c.rank = headStart, mRank{m.now - Time(headStart), m.seq + 1}
	if m.level < 5 {
		c.rank = mUnranked
	}
}

func (m *model) waitsForLock(session string) bool {
	return slices.ContainsFunc(m.claimsOf(session), func(c *mClaim) bool { return !c.held && !m.onTask(c) })
}

// overtakes reports whether the claims of a request pass other waiters. If they would then wait for
// ever, it drops the head start that they asked for, and then the inherited one.
func (m *model) overtakes(wants []*mClaim) bool {
	first := wants[0]
	if first.headStart == 0 || !slices.ContainsFunc(wants, m.passesWaiter) {
		return false
	}
	if m.amongPlainWaiters(first) || !m.reducedWith(wants).waits(first.who()) {
		return true
	}
	rest := time.Duration(0)
	if first.headStart > m.inherited {
		rest = m.inherited
	}
	for _, c := range wants {
		m.setHeadStart(c, rest)
	}
	return m.overtakes(wants)
}

// passesWaiter reports whether c ranks before a waiter for the same lock or a related one.
func (m *model) passesWaiter(c *mClaim) bool {
	if m.level < 6 && (c.tree || mRelated(m.trees(), c.lock)) {
		return true
	}
	return slices.ContainsFunc(m.claims, func(w *mClaim) bool {
		inReach := w.lock == c.lock || w.covers(c) || (c.covers(w) && m.holdsBackTrees(w))
		return !w.held && inReach && c.rank.before(w.rank)
	})
}

// amongPlainWaiters reports whether c and its queue cannot be part of any cycle.
func (m *model) amongPlainWaiters(c *mClaim) bool {
	linked := func(w *mClaim) bool { return w.session != "" || w.group != nil || w.take > 1 }
	return c.session == "" && c.group == nil && !c.tree && !mRelated(m.trees(), c.lock) && !slices.ContainsFunc(m.waiters(c.lock), linked)
}

// checkQueues checks that queues are sorted by rank, that sets have the same order in all queues,
// and that no waiter could be granted.
func (m *model) checkQueues() error {
	for _, lock := range m.locks() {
		q := m.waiters(lock)
		if len(q) > 0 && m.canHave(q[0]) {
			return fmt.Errorf("the head of the queue of %q could be granted", lock)
		}
		for i := 1; i < len(q); i++ {
			if q[i].rank.before(q[i-1].rank) || q[i].rank != q[i].all()[0].rank {
				return fmt.Errorf("the queue of %q is not sorted by rank at position %d", lock, i+1)
			}
		}
	}
	return nil
}
