package locktable

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// Head starts in the model.

// mRank orders waiters. Those from below version 5 have the lowest.
type mRank struct {
	time Time
	seq  uint64
}

var mUnranked = mRank{time: math.MinInt64}

func (a mRank) before(b mRank) bool { return a.time < b.time || a.time == b.time && a.seq < b.seq }

// arrive sets m.newcomer for an acquire, with the head start that it asks for or inherits.
func (m *model) arrive(cmd *command.Acquire) {
	m.newcomer = mClaim{session: cmd.GetSession()}
	m.inherited = 0

	switch {
	case cmd.GetSession() != "" && m.waitsForLock(cmd.GetSession()):
		m.setHeadStart(&m.newcomer, 0)
	case cmd.GetSession() != "" && m.level >= legacy.VersionInheritedHeadStarts:
		m.inherited = m.inheritedHeadStart(cmd)
		fallthrough
	default:
		m.setHeadStart(&m.newcomer, max(time.Duration(cmd.GetHeadStart()), m.inherited))
	}
}

// setHeadStart ranks claim, which is about to get the next sequence number.
func (m *model) setHeadStart(claim *mClaim, headStart time.Duration) {
	claim.headStart = headStart
	claim.rank = mRank{m.now - Time(headStart), m.seq + 1}
	if m.level < legacy.VersionHeadStarts {
		claim.rank = mUnranked
	}
}

func (m *model) waitsForLock(session string) bool {
	return slices.ContainsFunc(m.claimsOf(session), func(c *mClaim) bool {
		return !c.held && !m.onTask(c)
	})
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
	for _, claim := range wants {
		m.setHeadStart(claim, rest)
	}
	return m.overtakes(wants)
}

// passesWaiter reports whether claim ranks before a waiter for the same lock or a related one.
func (m *model) passesWaiter(claim *mClaim) bool {
	if m.level < legacy.VersionInheritedHeadStarts && (claim.tree || mRelated(m.trees(), claim.lock)) {
		return true
	}
	return slices.ContainsFunc(m.claims, func(waiter *mClaim) bool {
		inReach := waiter.lock == claim.lock ||
			waiter.covers(claim) ||
			(claim.covers(waiter) && m.holdsBackTrees(waiter))
		return !waiter.held && inReach && claim.rank.before(waiter.rank)
	})
}

// amongPlainWaiters reports whether claim and its queue cannot be part of any cycle.
func (m *model) amongPlainWaiters(claim *mClaim) bool {
	linked := func(w *mClaim) bool { return w.session != "" || w.group != nil || w.take > 1 }
	return claim.session == "" &&
		claim.group == nil &&
		!claim.tree &&
		!mRelated(m.trees(), claim.lock) &&
		!slices.ContainsFunc(m.waiters(claim.lock), linked)
}

// checkQueues checks that queues are sorted by rank, that sets have the same order in all queues,
// and that no waiter could be granted.
func (m *model) checkQueues() error {
	for _, lock := range m.locks() {
		queue := m.waiters(lock)
		if len(queue) > 0 && m.canHave(queue[0]) {
			return fmt.Errorf("the head of the queue of %q could be granted", lock)
		}
		for i := 1; i < len(queue); i++ {
			if queue[i].rank.before(queue[i-1].rank) || queue[i].rank != queue[i].all()[0].rank {
				return fmt.Errorf("the queue of %q is not sorted by rank at position %d", lock, i+1)
			}
		}
	}
	return nil
}
