package locktable

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// Head starts in the model.

// mRank orders waiters. Those from below level 5 have the lowest.
type mRank struct {
	time Time
	seq  uint64
}

func (a mRank) before(b mRank) bool { return a.time < b.time || a.time == b.time && a.seq < b.seq }

// arrive sets m.newcomer for an acquire.
func (m *model) arrive(session string, headStart time.Duration) {
	if session != "" && m.waitsForLock(session) {
		headStart = 0
	}
	m.newcomer = mClaim{session: session, headStart: headStart, rank: mRank{m.now - Time(headStart), m.seq + 1}}
	if m.level < 5 {
		m.newcomer.rank = mRank{time: math.MinInt64}
	}
}

func (m *model) waitsForLock(session string) bool {
	return slices.ContainsFunc(m.claimsOf(session), func(c *mClaim) bool { return !c.held && !m.onTask(c) })
}

// overtakes reports whether the claims of a request pass other waiters. If they would then wait for
// ever, it drops their head start instead.
func (m *model) overtakes(wants []*mClaim) bool {
	passes, independent := false, wants[0].session == "" && wants[0].group == nil
	for _, c := range wants {
		if c.headStart > 0 && (c.tree || mRelated(m.trees(), c.lock)) {
			passes, independent = true, false
		}
		for _, w := range m.waiters(c.lock) {
			passes = passes || c.rank.before(w.rank)
			independent = independent && w.session == "" && w.group == nil && w.take == 1
		}
	}
	if !passes || independent || !m.reducedWith(wants).waits(wants[0].who()) {
		return passes
	}
	for _, c := range wants {
		c.rank.time, c.headStart = m.now, 0
	}
	return false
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
