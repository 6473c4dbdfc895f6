package locktable

import (
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

func (m *model) acquire(cmd *command.Acquire) Outcome {
	if !m.okAcquire(cmd) {
		return mInvalid
	}

	session := m.session(cmd.GetSession())
	if cmd.GetRequest() == 0 {
		return m.acquireKey(cmd)
	}
	if session == nil {
		return m.noSession(cmd.GetSession())
	}

	stored, outcome := m.reply(session, cmd.GetRequest(), "acquire", cmd.GetKey())
	if outcome.Code != Done {
		return outcome
	}
	if stored == nil {
		outcome := m.acquireKey(cmd)
		m.remember(session, mReply{cmd.GetRequest(), "acquire", cmd.GetKey(), outcome.Code, 0})
		return outcome
	}

	if stored.code == Held {
		return m.heldOnRetry(cmd)
	}
	if stored.code == KeySpent || stored.code == Broken {
		return m.unlessBroken(cmd.GetKey(), stored.code)
	}
	if stored.code != Granted && stored.code != Waiting {
		return Outcome{Code: stored.code}
	}

	// Either the key's state determines the outcome, or it was revoked without being spent. A
	// mismatched duplicate changes nothing.
	outcome = m.acquireKey(cmd)
	if outcome.Code != KeyInUse {
		stored.code = outcome.Code
	}
	return outcome
}

func (m *model) acquireKey(cmd *command.Acquire) Outcome {
	outcome := m.grantKey(cmd)
	if cmd.GetNeeded() > 0 && outcome.Code == Granted {
		outcome.Names = strings.Join(m.claim(cmd.GetKey()).locks(), "\n")
	}
	return outcome
}

func (m *model) grantKey(cmd *command.Acquire) Outcome {
	if claim := m.claim(cmd.GetKey()); claim != nil {
		return m.retriedAcquire(claim, cmd)
	}
	if m.isSpent(cmd.GetKey()) {
		return m.unlessBroken(cmd.GetKey(), KeySpent)
	}
	if m.session(cmd.GetKey()) != nil {
		return Outcome{Code: KeyInUse}
	}

	if cmd.GetSession() != "" && m.usableSession(cmd.GetSession()) == nil {
		return m.noSession(cmd.GetSession())
	}
	return m.enter(cmd)
}

func (m *model) noSession(id string) Outcome {
	if claim := m.claim(id); claim != nil && claim.session == "" {
		return Outcome{Code: SessionPrivate}
	}
	return Outcome{Code: NoSession}
}

// retriedAcquire handles an acquire whose key is known.
func (m *model) retriedAcquire(claim *mClaim, cmd *command.Acquire) Outcome {
	if !m.sameRequest(claim, cmd) {
		return Outcome{Code: KeyInUse}
	}

	if claim.isStopping() {
		return m.notHeld(claim.key)
	}
	if claim.held {
		if claim.requestID != cmd.GetRequestId() { // otherwise the client has not seen the grant yet
			m.setRequestID(claim, 0)
		}
		return m.granted(claim)
	}

	if cmd.GetWait() == 0 {
		m.drop(claim)
		m.timedOut(claim)
		m.serve(claim.locks()...)
		return m.heldOnRetry(cmd)
	}

	if claim.requestID != cmd.GetRequestId() {
		m.event(EventSuperseded, claim)
	}
	m.attach(claim, cmd)
	return m.waiting(claim)
}

func (m *model) attach(claim *mClaim, cmd *command.Acquire) {
	claim.inSession = m.session(claim.session)
	m.setRequestID(claim, cmd.GetRequestId())

	for _, member := range claim.all() {
		member.awaitsDelivery = cmd.GetWait() != 0 || cmd.GetAwaitDelivery() || m.onTask(claim)
		member.grace = m.now.Add(time.Duration(m.settings.GetWaiterGrace()))
		member.waitUntil = Never
		if cmd.GetWait() >= 0 {
			member.waitUntil = m.now.Add(time.Duration(cmd.GetWait()))
		}
	}
}

func (m *model) granted(claim *mClaim) Outcome {
	outcome := Outcome{
		Code:    Granted,
		Permits: claim.allPermits(),
		Members: claim.members(),
		Token:   claim.token,
		Waited:  claim.waited,
	}
	outcome.Mode, outcome.Slots = claim.shown()
	outcome.TTL, outcome.Deadline = m.ttlAndDeadline(claim)
	return outcome
}

func (m *model) waiting(claim *mClaim) Outcome {
	outcome := Outcome{
		Code:      Waiting,
		Position:  m.worstPosition(claim),
		Expected:  m.expectedWaitOf(claim),
		HeadStart: claim.headStart,
		BlockedBy: m.blockedBy(claim.all()...),
	}
	outcome.Mode, outcome.Slots = claim.shown()
	return outcome
}

// textWith returns the total text bytes, as if the lock existed.
func (m *model) textWith(lock string) uint64 {
	size := 0
	names := m.locks()
	for _, block := range m.blocks {
		if !slices.Contains(names, block.lock) {
			names = append(names, block.lock)
		}
	}

	for _, limit := range m.limits {
		if !slices.Contains(names, limit.lock) {
			names = append(names, limit.lock)
		}
	}

	for _, rate := range m.rates {
		if len(rate.uses) > 0 && !slices.Contains(names, rate.lock) {
			names = append(names, rate.lock)
		}
		size += 16 * len(rate.uses)
	}
	if lock != "" && !slices.Contains(names, lock) {
		names = append(names, lock)
	}

	for _, name := range names {
		size += len(name)
	}
	for _, claim := range m.claims {
		size += len(claim.owner) + len(claim.metadata) + m.setText(claim) + mPermitText(claim.take)
		if claim.stop != nil {
			size += len(claim.stop.By) + len(claim.stop.Reason)
		}
	}
	for _, task := range m.tasks {
		size += task.taskText()
	}
	for _, session := range m.sessions {
		size += len(session.owner) + len(session.metadata)
	}
	for _, ask := range m.asks {
		size += len(ask.owner) + len(ask.reason)
	}
	return uint64(size)
}

// enter handles an acquire with a new key.
func (m *model) enter(cmd *command.Acquire) Outcome {
	listed := max(1, len(cmd.GetSet())) // including the members that a pool skips
	cmd = m.limited(cmd)
	m.arrive(cmd)

	session := cmd.GetSession()
	if session != "" && len(m.claimsOf(session))+listed > int(m.settings.GetMaxKeysPerSession()) {
		return Outcome{Code: TooManyKeys}
	}
	if cmd.GetSet() != nil {
		return m.enterSet(cmd)
	}

	lock := cmd.GetName()
	holders := m.holders(lock)
	waiters := m.waiters(lock)
	own := m.ownHold(cmd.GetSession(), lock)
	free := own != nil ||
		m.grantableNow(lock, cmd) ||
		(m.level == legacy.VersionSubtreeLocks && m.mayPassInVersion5(cmd))
	text := len(cmd.GetOwner()) + len(cmd.GetMetadata()) + mPermitText(cmd.GetTake())

	switch {
	case m.checkFit(lock, cmd) != nil:
		return *m.checkFit(lock, cmd)
	case own != nil && m.hasStoppingLease(session, lock) && cmd.GetWait() == 0:
		return m.heldOutcome(cmd)
	case own != nil && m.hasStoppingLease(session, lock):
		return Outcome{Code: Deadlock}
	case own != nil && own.mode != cmd.GetMode():
		return Outcome{Code: ModeMismatch}
	case !m.known(lock) && m.Stats().Locks >= int(m.settings.GetMaxLocks()):
		return Outcome{Code: TooManyLocks}
	case !free && cmd.GetWait() == 0:
		return m.heldOutcome(cmd)
	case !free && len(waiters) >= int(m.settings.GetMaxWaitersPerLock()):
		return Outcome{Code: TooManyWaiters}
	case free && len(holders) >= int(m.settings.GetMaxHoldersPerLock()), m.claimLimitReached(lock):
		return Outcome{Code: TooManyHolders}
	case len(m.claims) >= int(m.settings.GetMaxClaims()):
		return Outcome{Code: TooManyKeys}
	case m.textWith(lock)+uint64(text) > m.settings.GetMaxTextBytes():
		return Outcome{Code: TooMuchText}
	}

	claim := m.newClaim(cmd, lock, cmd)
	if !free && m.level >= legacy.VersionDeadlockDetection && !m.overtakes([]*mClaim{claim}) {
		if cycle := m.deadlock(session, []*mClaim{claim}); cycle != nil {
			return Outcome{Code: Deadlock, Cycle: cycle}
		}
	}

	m.fixKind(claim)
	claim.seq = m.nextSeq()
	m.enqueue(claim)
	m.claims = append(m.claims, claim)
	m.attach(claim, cmd)

	if free {
		m.grant(claim)
		return m.granted(claim)
	}

	m.event(EventQueued, claim)
	return m.waiting(claim)
}

func (m *model) newClaim(cmd *command.Acquire, lock string, spec mLockSpec) *mClaim {
	claim := &mClaim{
		key:       cmd.GetKey(),
		session:   cmd.GetSession(),
		lock:      lock,
		mode:      spec.GetMode(),
		slots:     spec.GetSlots(),
		take:      mTake(spec.GetTake()),
		owner:     cmd.GetOwner(),
		per:       time.Duration(spec.GetPer()),
		tree:      spec.GetTree(),
		rank:      m.newcomer.rank,
		headStart: m.newcomer.headStart,
		metadata:  cmd.GetMetadata(),
		queued:    max(0, m.now-Time(cmd.GetPolledFor())),
		ttl:       time.Duration(cmd.GetTtl()),
		delay:     time.Duration(cmd.GetLockDelay()),
	}
	if session := m.session(claim.session); session != nil {
		claim.sessionOwner = session.owner
	}
	return claim
}

// claimLimitReached reports whether holders and waiters together have reached their limit.
func (m *model) claimLimitReached(lock string) bool {
	limit := int(m.settings.GetMaxHoldersPerLock() + m.settings.GetMaxWaitersPerLock())
	return m.level >= legacy.VersionSharingLimits &&
		len(m.holders(lock))+len(m.waiters(lock)) >= limit
}
