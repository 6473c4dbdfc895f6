package locktable

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file models sets as one claim per lock. The claims share a key and refer to each other.

// all returns the claims of c's key, sorted by lock name.
func (c *mClaim) all() []*mClaim {
	if c.group == nil {
		return []*mClaim{c}
	}
	return c.group
}

func (c *mClaim) locks() []string {
	var out []string
	for _, x := range c.all() {
		out = append(out, x.lock)
	}
	return out
}

// shown returns the mode and slots that outcomes report.
func (c *mClaim) shown() (Mode, uint32) {
	if c.group != nil {
		return 0, 0
	}
	return c.mode, c.slots
}

func (m *model) setRequestID(c *mClaim, n uint64) {
	for _, x := range c.all() {
		x.requestID = n
	}
}

// emitEach emits an event for each of c's locks.
func (m *model) emitEach(kind EventKind, c *mClaim) {
	for _, x := range c.all() {
		m.event(kind, x)
	}
}

// claimOn returns key's claim if it includes lock, or if lock is empty.
func (m *model) claimOn(key, lock string) *mClaim {
	c := m.claim(key)
	if c == nil || lock != "" && !slices.Contains(c.locks(), lock) {
		return nil
	}
	return c
}

func (m *model) worstPosition(c *mClaim) int {
	return mWorst(c, m.position)
}

func mSorted(set []*command.SetMember) []*command.SetMember {
	out := slices.Clone(set)
	slices.SortFunc(out, func(a, b *command.SetMember) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return out
}

// okLocks validates the locks of an acquire.
func (m *model) okLocks(a *command.Acquire) bool {
	if a.GetSet() == nil {
		return m.okName(a.GetName()) && m.okKind(a) && mValidTree(a.GetName(), a) && a.GetNeeded() == 0
	}
	most := int(m.settings.GetMaxSet())
	if most == 0 {
		most = 64
	}
	if a.GetName() != "" || a.GetMode() != 0 || a.GetSlots() != 0 || a.GetTake() != 0 || a.GetPer() != 0 || a.GetTree() || len(a.GetSet()) > most ||
		int(a.GetNeeded()) >= len(a.GetSet()) {
		return false
	}
	var names []string
	for _, x := range a.GetSet() {
		if !m.okName(x.GetName()) || !m.okKind(x) || slices.Contains(names, x.GetName()) || a.GetNeeded() > 0 && x.GetMode() == Shared {
			return false
		}
		covered := slices.ContainsFunc(a.GetSet(), func(y *command.SetMember) bool { return y.GetTree() && mCovers(y.GetName(), x.GetName()) })
		if covered || !mValidTree(x.GetName(), x) || a.GetNeeded() > 0 && x.GetTree() {
			return false
		}
		names = append(names, x.GetName())
	}
	return true
}

// sameRequest reports whether a is a retry of c.
func (m *model) sameRequest(c *mClaim, a *command.Acquire) bool {
	if a.GetNeeded() > 0 && c.held && c.session == a.GetSession() {
		return m.isValidPoolGrant(c, a)
	}
	if c.needed != int(a.GetNeeded()) {
		return false
	}
	if c.session != a.GetSession() || (c.group != nil) != (a.GetSet() != nil) {
		return false
	}
	if c.group == nil {
		return c.lock == a.GetName() && c.mode == a.GetMode() && c.tree == a.GetTree() && m.sameSlots(c, a.GetSlots()) && c.take == mTake(a.GetTake())
	}
	set := mSorted(a.GetSet())
	if c.needed > 0 && m.level >= 5 { // it may have skipped some locks
		set = slices.DeleteFunc(set, func(x *command.SetMember) bool { return !slices.Contains(c.locks(), x.GetName()) })
	}
	if len(set) != len(c.group) {
		return false
	}
	for i, x := range c.group {
		if x.lock != set[i].GetName() || x.mode != set[i].GetMode() || x.tree != set[i].GetTree() || !m.sameSlots(x, set[i].GetSlots()) || x.take != mTake(set[i].GetTake()) {
			return false
		}
	}
	return true
}

// setText returns the text bytes charged for a set's names: all names for its first claim, and the
// first name for each other claim.
func (m *model) setText(c *mClaim) int {
	switch {
	case c.group == nil:
		return 0
	case c.group[0] != c:
		return len(c.group[0].lock) + 4 - len(c.owner) - len(c.meta)
	}
	n := 0
	for _, x := range c.group {
		n += len(x.lock) + 4
	}
	return n
}

// grantableNow reports whether the newcomer would be granted the lock now.
func (m *model) grantableNow(lock string, w mLockSpec) bool {
	return !slices.ContainsFunc(m.waiters(lock), func(c *mClaim) bool { return !m.newcomer.rank.before(c.rank) }) &&
		m.eligible(lock, w.GetMode(), w.GetSlots(), w.GetTake()) && m.blockers(m.asNewcomer(lock, w)) == nil
}

// ofSession returns the session's first lease on a lock, or else its first waiter.
func (m *model) ofSession(session, lock string) *mClaim {
	for _, cs := range [][]*mClaim{m.holders(lock), m.waiters(lock)} {
		for _, c := range cs {
			if session != "" && c.session == session {
				return c
			}
		}
	}
	return nil
}

// forEachBlocker returns the lock that prevents granting a immediately. For a pool, it is the one
// expected to be free first.
func (m *model) forEachBlocker(a *command.Acquire) string {
	if a.GetSet() == nil {
		return a.GetName()
	}
	if a.GetNeeded() > 0 {
		return m.soonest(a)
	}
	for _, x := range mSorted(a.GetSet()) {
		if !m.grantableNow(x.GetName(), x) || m.ofSession(a.GetSession(), x.GetName()) != nil {
			return x.GetName()
		}
	}
	return mSorted(a.GetSet())[0].GetName()
}

// specOf returns what a requests of one of its locks.
func specOf(a *command.Acquire, lock string) mLockSpec {
	for _, x := range a.GetSet() {
		if x.GetName() == lock {
			return x
		}
	}
	return a
}

// heldOnRetry returns the outcome Held for a retry.
func (m *model) heldOnRetry(a *command.Acquire) Outcome {
	m.newcomer = mClaim{session: a.GetSession()}
	m.setHeadStart(&m.newcomer, 0)
	return m.heldOutcome(m.limited(a))
}

func (m *model) heldOutcome(a *command.Acquire) Outcome {
	lock := m.forEachBlocker(a)
	o := Outcome{Code: Held, Holder: m.holder(lock), Expected: m.expectedForNewcomer(lock, mTake(specOf(a, lock).GetTake()))}
	o.BlockedBy = m.blockedBy(m.asNewcomer(lock, specOf(a, lock)))
	if a.GetSet() != nil && m.level >= 5 {
		o.Names = lock
	}
	return o
}

// expectedWaitOf estimates the wait of c, which is that of its slowest lock.
func (m *model) expectedWaitOf(c *mClaim) time.Duration {
	return mWorst(c, func(x *mClaim) time.Duration { return m.expect(x.lock, m.position(x), x.take) })
}

// askOfHold returns the first release request on any of c's locks.
func (m *model) askOfHold(c *mClaim) *AskInfo {
	for _, lock := range c.locks() {
		if a := m.askInfo(lock); a != nil {
			return a
		}
	}
	return nil
}

// enterSet handles a multi-lock acquire with a new key.
func (m *model) enterSet(a *command.Acquire) Outcome {
	set, session := mSorted(a.GetSet()), a.GetSession()
	var own *mClaim
	for _, x := range set {
		if own == nil && a.GetNeeded() == 0 {
			own = m.ofSession(session, x.GetName())
		}
	}
	now := m.freeOf(a)
	free := now != nil && own == nil
	if o, rejected := m.checkSetFits(set); rejected {
		return o
	}
	if !free && a.GetWait() == 0 {
		return m.heldOutcome(a)
	}
	if free {
		set = now
	}
	group := m.newGroup(a, set)
	if free && a.GetNeeded() == 1 {
		group[0].group = nil
	} else if !free {
		for _, c := range group {
			c.needed = int(a.GetNeeded())
		}
	}
	if code, full := m.checkSetCapacity(set, group, free); full {
		return Outcome{Code: code}
	}
	if own != nil {
		w := Wait{Owner: m.effectiveOwner(group[0]), Lock: own.lock, HeldBy: m.effectiveOwner(own), Token: own.token, Queued: !own.held}
		m.graphs = append(m.graphs, nil)
		return Outcome{Code: Deadlock, Cycle: &Chain{Waits: []Wait{w}}}
	}
	if !free && !m.overtakes(group) {
		if cycle := m.deadlock(session, group); cycle != nil {
			return Outcome{Code: Deadlock, Cycle: cycle}
		}
	}
	seq := uint64(0)
	for _, c := range group {
		if m.fixKind(c); seq == 0 {
			seq = m.nextSeq()
		}
		c.seq = seq
		m.enqueue(c)
		m.claims = append(m.claims, c)
	}
	m.attach(group[0], a)
	if free {
		m.grantSet(group[0])
		return m.granted(group[0])
	}
	m.emitEach(EventQueued, group[0])
	return m.waiting(group[0])
}

func (m *model) newGroup(a *command.Acquire, set []*command.SetMember) []*mClaim {
	var group []*mClaim
	for _, x := range set {
		group = append(group, m.newClaim(a, x.GetName(), x))
	}
	for _, c := range group {
		c.group = group
	}
	return group
}

func (m *model) checkSetFits(set []*command.SetMember) (Outcome, bool) {
	unknown := 0
	for _, x := range set {
		if o := m.checkFit(x.GetName(), x); o != nil {
			return *o, true
		}
		if !m.known(x.GetName()) {
			unknown++
		}
	}
	return Outcome{Code: TooManyLocks}, unknown > 0 && m.Stats().Locks+unknown > int(m.settings.GetMaxLocks())
}

func (m *model) checkSetCapacity(set []*command.SetMember, group []*mClaim, free bool) (Code, bool) {
	for _, x := range set {
		if !free && len(m.waiters(x.GetName())) >= int(m.settings.GetMaxWaitersPerLock()) {
			return TooManyWaiters, true
		}
		if free && len(m.holders(x.GetName())) >= int(m.settings.GetMaxHoldersPerLock()) || m.claimLimitReached(x.GetName()) {
			return TooManyHolders, true
		}
	}
	if len(m.claims)+len(set) > int(m.settings.GetMaxClaims()) {
		return TooManyKeys, true
	}
	text := m.textWith("")
	for _, x := range set {
		if !m.known(x.GetName()) {
			text += uint64(len(x.GetName()))
		}
	}
	for _, c := range group {
		text += uint64(len(c.owner) + len(c.meta) + m.setText(c) + mPermitText(c.take))
	}
	return TooMuchText, text > m.settings.GetMaxTextBytes()
}

// grantSet grants all of c's locks, and its session's waiters in the same mode.
func (m *model) grantSet(c *mClaim) {
	m.token++
	for _, x := range c.all() {
		m.makeHolder(x, m.token)
	}
	for _, x := range c.all() {
		for _, w := range m.waiters(x.lock) {
			if x.slots == 0 && c.session != "" && w.session == c.session && w.mode == x.mode && w.group == nil {
				m.makeHolder(w, m.token)
			}
		}
	}
}

// serve serves the queues of these locks and those that their grants affect, and then the waiters
// that a related lock no longer blocks.
func (m *model) serve(locks ...string) {
	var list []string
	put := func(locks ...string) {
		for _, l := range locks {
			if !slices.Contains(list, l) {
				list = append(list, l)
			}
		}
	}
	for put(locks...); ; {
		if len(list) == 0 {
			c := m.firstUnblocked()
			if c == nil {
				return
			}
			put(c.locks()...)
			m.grantWaiter(c)
		}
		l := list[0]
		list = list[1:]
		if name, ok := strings.CutPrefix(l, mTaskMark); ok {
			m.serveTask(m.task(name))
			continue
		}
		for c := m.head(l); c != nil && m.canHave(c); c = m.head(l) {
			put(slices.DeleteFunc(c.locks(), func(other string) bool { return other == l })...)
			m.grantWaiter(c)
		}
	}
}

func (m *model) grantWaiter(c *mClaim) {
	switch {
	case c.group == nil:
		m.grantWithTwins(c)
	case c.needed == 0:
		m.grantSet(c)
	case m.endless:
		m.drop(c) // whichever locks it gets
	default:
		m.grantSet(m.settle(c))
	}
}

// head returns the first waiter whose session is alive.
func (m *model) head(lock string) *mClaim {
	for _, c := range m.waiters(lock) {
		if s := m.session(c.session); s == nil || s.deadline > m.now {
			return c
		}
	}
	return nil
}

// enqueue inserts c into its queue: before a later waiter if its client has been polling, behind
// its session's last waiter in the same mode or else its first pool, or else by rank.
func (m *model) enqueue(c *mClaim) {
	all := m.waiters(c.lock)
	at := len(all)
	if i := slices.IndexFunc(all, func(x *mClaim) bool { return c.rank.before(x.rank) }); i >= 0 {
		at = i
	}
	found := false
	for i, x := range all {
		since := m.now - 3*(m.now-c.queued)
		later := x.queued-Time(x.headStart) > since && (m.level < 6 || x.rank.time > since)
		if c.queued < m.now && later && x.group == nil && x.take == 1 {
			at, c.rank = i, x.rank
			break
		}
		twin := m.level >= 2 && c.session != "" && x.session == c.session && x.mode == c.mode && x.slots == 0 && c.group == nil
		if twin && (x.needed == 0 || (m.level >= 6 && !found)) {
			at, c.rank, found = i+1, x.rank, true
		}
	}
	for i, x := range slices.Insert(all, at, c) {
		x.pos = i
	}
}

// canHave reports whether c is eligible and at the head of enough of its queues.
func (m *model) canHave(c *mClaim) bool {
	n := 0
	for _, x := range c.all() {
		if m.canHaveOne(x) {
			n++
		}
	}
	return n == len(c.all()) || c.needed > 0 && n >= c.needed
}

func (m *model) canHaveOne(x *mClaim) bool {
	return m.head(x.lock) == x && m.eligible(x.lock, x.mode, x.slots, x.take) && m.blockers(x) == nil
}
