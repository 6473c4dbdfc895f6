package locktable

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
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
	var names []string
	for _, member := range c.all() {
		names = append(names, member.lock)
	}
	return names
}

// shown returns the mode and slots that outcomes report.
func (c *mClaim) shown() (Mode, uint32) {
	if c.group != nil {
		return 0, 0
	}
	return c.mode, c.slots
}

func (m *model) setRequestID(claim *mClaim, requestID uint64) {
	for _, member := range claim.all() {
		member.requestID = requestID
	}
}

// emitEach emits an event for each of the claim's locks.
func (m *model) emitEach(kind EventKind, claim *mClaim) {
	for _, member := range claim.all() {
		m.event(kind, member)
	}
}

// claimOn returns key's claim if it includes lock, or if lock is empty.
func (m *model) claimOn(key, lock string) *mClaim {
	claim := m.claim(key)
	if claim == nil || lock != "" && !slices.Contains(claim.locks(), lock) {
		return nil
	}
	return claim
}

func (m *model) worstPosition(claim *mClaim) int {
	return mWorst(claim, m.position)
}

func mSorted(set []*command.SetMember) []*command.SetMember {
	sorted := slices.Clone(set)
	slices.SortFunc(sorted, func(a, b *command.SetMember) int {
		return cmp.Compare(a.GetName(), b.GetName())
	})
	return sorted
}

// okLocks validates the locks of an acquire.
func (m *model) okLocks(cmd *command.Acquire) bool {
	if cmd.GetSet() == nil {
		return m.okName(cmd.GetName()) && m.okKind(cmd) &&
			mValidTree(cmd.GetName(), cmd) && cmd.GetNeeded() == 0
	}

	most := int(m.settings.GetMaxSet())
	if most == 0 {
		most = 64
	}
	if cmd.GetName() != "" || cmd.GetMode() != 0 || cmd.GetSlots() != 0 || cmd.GetTake() != 0 ||
		cmd.GetPer() != 0 || cmd.GetTree() || len(cmd.GetSet()) > most ||
		int(cmd.GetNeeded()) >= len(cmd.GetSet()) {
		return false
	}

	var names []string
	for _, member := range cmd.GetSet() {
		if !m.okName(member.GetName()) ||
			!m.okKind(member) ||
			slices.Contains(names, member.GetName()) ||
			cmd.GetNeeded() > 0 && member.GetMode() == Shared {
			return false
		}

		covered := slices.ContainsFunc(cmd.GetSet(), func(other *command.SetMember) bool {
			return other.GetTree() && mCovers(other.GetName(), member.GetName())
		})
		if covered || !mValidTree(member.GetName(), member) || cmd.GetNeeded() > 0 && member.GetTree() {
			return false
		}

		names = append(names, member.GetName())
	}
	return true
}

// sameRequest reports whether cmd is a retry of claim.
func (m *model) sameRequest(claim *mClaim, cmd *command.Acquire) bool {
	if cmd.GetNeeded() > 0 && claim.held && claim.session == cmd.GetSession() {
		return m.isValidPoolGrant(claim, cmd)
	}
	if claim.needed != int(cmd.GetNeeded()) {
		return false
	}
	if claim.session != cmd.GetSession() || (claim.group != nil) != (cmd.GetSet() != nil) {
		return false
	}

	if claim.group == nil {
		return claim.lock == cmd.GetName() && claim.mode == cmd.GetMode() &&
			claim.tree == cmd.GetTree() &&
			m.sameSlots(claim, cmd.GetSlots()) && claim.take == mTake(cmd.GetTake())
	}

	set := mSorted(cmd.GetSet())
	if claim.needed > 0 && m.level >= legacy.VersionPoolsSkipLocks { // it may have skipped some locks
		set = slices.DeleteFunc(set, func(other *command.SetMember) bool {
			return !slices.Contains(claim.locks(), other.GetName())
		})
	}
	if len(set) != len(claim.group) {
		return false
	}

	for i, member := range claim.group {
		if member.lock != set[i].GetName() ||
			member.mode != set[i].GetMode() ||
			member.tree != set[i].GetTree() ||
			!m.sameSlots(member, set[i].GetSlots()) ||
			member.take != mTake(set[i].GetTake()) {
			return false
		}
	}
	return true
}

// setText returns the text bytes charged for a set's names: all names for its first claim, and the
// first name for each other claim.
func (m *model) setText(claim *mClaim) int {
	switch {
	case claim.group == nil:
		return 0
	case claim.group[0] != claim:
		return len(claim.group[0].lock) + 4 - len(claim.owner) - len(claim.metadata)
	}

	size := 0
	for _, member := range claim.group {
		size += len(member.lock) + 4
	}
	return size
}

// grantableNow reports whether the newcomer would be granted the lock now.
func (m *model) grantableNow(lock string, spec mLockSpec) bool {
	isAhead := func(c *mClaim) bool { return !m.newcomer.rank.before(c.rank) }
	return !slices.ContainsFunc(m.waiters(lock), isAhead) &&
		m.eligible(lock, spec.GetMode(), spec.GetSlots(), spec.GetTake()) &&
		m.blockers(m.asNewcomer(lock, spec)) == nil
}

// ofSession returns the session's first lease on a lock, or else its first waiter.
func (m *model) ofSession(session, lock string) *mClaim {
	for _, claims := range [][]*mClaim{m.holders(lock), m.waiters(lock)} {
		for _, claim := range claims {
			if session != "" && claim.session == session {
				return claim
			}
		}
	}
	return nil
}

// blockingLock returns the lock that prevents granting cmd immediately. For a pool, it is the one
// expected to be free first.
func (m *model) blockingLock(cmd *command.Acquire) string {
	if cmd.GetSet() == nil {
		return cmd.GetName()
	}
	if cmd.GetNeeded() > 0 {
		return m.soonest(cmd)
	}

	for _, member := range mSorted(cmd.GetSet()) {
		if !m.grantableNow(member.GetName(), member) ||
			m.ofSession(cmd.GetSession(), member.GetName()) != nil {
			return member.GetName()
		}
	}
	return mSorted(cmd.GetSet())[0].GetName()
}

// specOf returns what cmd requests of one of its locks.
func specOf(cmd *command.Acquire, lock string) mLockSpec {
	for _, member := range cmd.GetSet() {
		if member.GetName() == lock {
			return member
		}
	}
	return cmd
}

// heldOnRetry returns the outcome Held for a retry.
func (m *model) heldOnRetry(cmd *command.Acquire) Outcome {
	m.newcomer = mClaim{session: cmd.GetSession()}
	m.setHeadStart(&m.newcomer, 0)
	return m.heldOutcome(m.limited(cmd))
}

func (m *model) heldOutcome(cmd *command.Acquire) Outcome {
	lock := m.blockingLock(cmd)
	outcome := Outcome{
		Code:     Held,
		Holder:   m.holder(lock),
		Expected: m.expectedForNewcomer(lock, mTake(specOf(cmd, lock).GetTake())),
	}
	outcome.BlockedBy = m.blockedBy(m.asNewcomer(lock, specOf(cmd, lock)))
	if cmd.GetSet() != nil && m.level >= legacy.VersionRejectionDetails {
		outcome.Names = lock
	}
	return outcome
}

// expectedWaitOf estimates the wait of claim, which is that of its slowest lock.
func (m *model) expectedWaitOf(claim *mClaim) time.Duration {
	return mWorst(claim, func(c *mClaim) time.Duration { return m.expect(c.lock, m.position(c), c.take) })
}

// askOfHold returns the first release request on any of the claim's locks.
func (m *model) askOfHold(claim *mClaim) *AskInfo {
	for _, lock := range claim.locks() {
		if ask := m.askInfo(lock); ask != nil {
			return ask
		}
	}
	return nil
}

// enterSet handles a multi-lock acquire with a new key.
func (m *model) enterSet(cmd *command.Acquire) Outcome {
	set := mSorted(cmd.GetSet())
	session := cmd.GetSession()
	var own *mClaim
	for _, member := range set {
		if own == nil && cmd.GetNeeded() == 0 {
			own = m.ofSession(session, member.GetName())
		}
	}

	grantable := m.freeOf(cmd)
	free := grantable != nil && own == nil
	if outcome, rejected := m.checkSetFits(set); rejected {
		return outcome
	}
	if !free && cmd.GetWait() == 0 {
		return m.heldOutcome(cmd)
	}

	if free {
		set = grantable
	}

	group := m.newGroup(cmd, set)
	if free && cmd.GetNeeded() == 1 {
		group[0].group = nil
	} else if !free {
		for _, claim := range group {
			claim.needed = int(cmd.GetNeeded())
		}
	}

	if code, full := m.checkSetCapacity(set, group, free); full {
		return Outcome{Code: code}
	}
	if own != nil {
		wait := Wait{
			Owner:  m.effectiveOwner(group[0]),
			Lock:   own.lock,
			HeldBy: m.effectiveOwner(own),
			Token:  own.token,
			Queued: !own.held,
		}
		m.graphs = append(m.graphs, nil)
		return Outcome{Code: Deadlock, Cycle: &Chain{Waits: []Wait{wait}}}
	}

	if !free && !m.overtakes(group) {
		if cycle := m.deadlock(session, group); cycle != nil {
			return Outcome{Code: Deadlock, Cycle: cycle}
		}
	}

	seq := uint64(0)
	for _, claim := range group {
		m.fixKind(claim)
		if seq == 0 {
			seq = m.nextSeq()
		}
		claim.seq = seq
		m.enqueue(claim)
		m.claims = append(m.claims, claim)
	}

	m.attach(group[0], cmd)
	if free {
		m.grantSet(group[0])
		return m.granted(group[0])
	}

	m.emitEach(EventQueued, group[0])
	return m.waiting(group[0])
}

func (m *model) newGroup(cmd *command.Acquire, set []*command.SetMember) []*mClaim {
	var group []*mClaim
	for _, member := range set {
		group = append(group, m.newClaim(cmd, member.GetName(), member))
	}
	for _, claim := range group {
		claim.group = group
	}
	return group
}

func (m *model) checkSetFits(set []*command.SetMember) (Outcome, bool) {
	unknown := 0
	for _, member := range set {
		if outcome := m.checkFit(member.GetName(), member); outcome != nil {
			return *outcome, true
		}
		if !m.known(member.GetName()) {
			unknown++
		}
	}

	tooMany := unknown > 0 && m.Stats().Locks+unknown > int(m.settings.GetMaxLocks())
	return Outcome{Code: TooManyLocks}, tooMany
}

func (m *model) checkSetCapacity(set []*command.SetMember, group []*mClaim, free bool) (Code, bool) {
	for _, member := range set {
		if !free && len(m.waiters(member.GetName())) >= int(m.settings.GetMaxWaitersPerLock()) {
			return TooManyWaiters, true
		}
		if free && len(m.holders(member.GetName())) >= int(m.settings.GetMaxHoldersPerLock()) ||
			m.claimLimitReached(member.GetName()) {
			return TooManyHolders, true
		}
	}

	if len(m.claims)+len(set) > int(m.settings.GetMaxClaims()) {
		return TooManyKeys, true
	}

	text := m.textWith("")
	for _, member := range set {
		if !m.known(member.GetName()) {
			text += uint64(len(member.GetName()))
		}
	}
	for _, claim := range group {
		text += uint64(len(claim.owner) + len(claim.metadata) + m.setText(claim) + mPermitText(claim.take))
	}
	return TooMuchText, text > m.settings.GetMaxTextBytes()
}

// grantSet grants all of the claim's locks, and its session's waiters in the same mode.
func (m *model) grantSet(claim *mClaim) {
	m.token++
	for _, member := range claim.all() {
		m.makeHolder(member, m.token)
	}

	for _, member := range claim.all() {
		for _, waiter := range m.waiters(member.lock) {
			if member.slots == 0 && claim.session != "" && waiter.session == claim.session &&
				waiter.mode == member.mode && waiter.group == nil {
				m.makeHolder(waiter, m.token)
			}
		}
	}
}

// serve serves the queues of these locks and those that their grants affect, and then the waiters
// that a related lock no longer blocks.
func (m *model) serve(locks ...string) {
	var list []string
	put := func(locks ...string) {
		for _, lock := range locks {
			if !slices.Contains(list, lock) {
				list = append(list, lock)
			}
		}
	}

	for put(locks...); ; {
		if len(list) == 0 {
			claim := m.firstUnblocked()
			if claim == nil {
				return
			}
			put(claim.locks()...)
			m.grantWaiter(claim)
		}

		lock := list[0]
		list = list[1:]
		if name, ok := strings.CutPrefix(lock, mTaskMark); ok {
			m.serveTask(m.task(name))
			continue
		}

		for claim := m.head(lock); claim != nil && m.canHave(claim); claim = m.head(lock) {
			put(slices.DeleteFunc(claim.locks(), func(other string) bool { return other == lock })...)
			m.grantWaiter(claim)
		}
	}
}

func (m *model) grantWaiter(claim *mClaim) {
	switch {
	case claim.group == nil:
		m.grantWithTwins(claim)
	case claim.needed == 0:
		m.grantSet(claim)
	case m.endless:
		m.drop(claim) // whichever locks it gets
	default:
		m.grantSet(m.settle(claim))
	}
}

// head returns the first waiter whose session is alive.
func (m *model) head(lock string) *mClaim {
	for _, claim := range m.waiters(lock) {
		if session := m.session(claim.session); session == nil || session.deadline > m.now {
			return claim
		}
	}
	return nil
}

// enqueue inserts claim into its queue: before a later waiter if its client has been polling,
// behind its session's last waiter in the same mode or else its first pool, or else by rank.
func (m *model) enqueue(claim *mClaim) {
	all := m.waiters(claim.lock)
	at := len(all)
	if i := slices.IndexFunc(all, func(c *mClaim) bool { return claim.rank.before(c.rank) }); i >= 0 {
		at = i
	}

	found := false
	for i, waiter := range all {
		since := m.now - 3*(m.now-claim.queued)
		later := waiter.queued-Time(waiter.headStart) > since &&
			(m.level < legacy.VersionInheritedHeadStarts || waiter.rank.time > since)
		if claim.queued < m.now && later && waiter.group == nil && waiter.take == 1 {
			at = i
			claim.rank = waiter.rank
			break
		}

		twin := m.level >= legacy.VersionSessionGrouping &&
			claim.session != "" &&
			waiter.session == claim.session &&
			waiter.mode == claim.mode &&
			waiter.slots == 0 &&
			claim.group == nil
		if twin && (waiter.needed == 0 || (m.level >= legacy.VersionInheritedHeadStarts && !found)) {
			at = i + 1
			claim.rank = waiter.rank
			found = true
		}
	}

	for i, waiter := range slices.Insert(all, at, claim) {
		waiter.queueOrder = i
	}
}

// canHave reports whether claim is eligible and at the head of enough of its queues.
func (m *model) canHave(claim *mClaim) bool {
	available := 0
	for _, member := range claim.all() {
		if m.canHaveOne(member) {
			available++
		}
	}
	return available == len(claim.all()) || claim.needed > 0 && available >= claim.needed
}

func (m *model) canHaveOne(member *mClaim) bool {
	return m.head(member.lock) == member &&
		m.eligible(member.lock, member.mode, member.slots, member.take) &&
		m.blockers(member) == nil
}
