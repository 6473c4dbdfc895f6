package locktable

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

func (m *model) okTTL(ttl int64, mayBeZero bool) bool {
	return ttl >= 0 && ttl <= m.settings.GetMaxTtl() && (mayBeZero || ttl > 0)
}

func (m *model) okText(owner, metadata string) bool {
	return len(owner) <= int(m.settings.GetMaxOwner()) &&
		len(metadata) <= int(m.settings.GetMaxMetadata()) &&
		utf8.ValidString(owner) && utf8.ValidString(metadata)
}

func (m *model) okName(name string) bool {
	if name == "" || name == "." || name == ".." ||
		len(name) > int(m.settings.GetMaxName()) ||
		!utf8.ValidString(name) {
		return false
	}
	for _, char := range name {
		if unicode.IsControl(char) {
			return false
		}
	}
	return true
}

// mInvalid rejects a command. The tests do not compare the wording.
var mInvalid = Outcome{Code: Invalid, Detail: "a rule was broken"}

func okKey(key string) bool {
	_, ok := ParseKey(key)
	return ok
}

func (m *model) okAcquire(cmd *command.Acquire) bool {
	shared := cmd.GetSession() != ""
	switch {
	case !m.okLocks(cmd), !okKey(cmd.GetKey()),
		shared && !okKey(cmd.GetSession()), cmd.GetKey() == cmd.GetSession():
	case shared && cmd.GetTtl() != 0,
		!shared && !m.okTTL(cmd.GetTtl(), false),
		!shared && cmd.GetRequest() != 0:
	case cmd.GetWait() > m.settings.GetMaxWait(), cmd.GetPolledFor() != 0 && !m.okPolling(cmd):
	case cmd.GetHeadStart() < 0,
		cmd.GetHeadStart() > int64(3660*24*time.Hour),
		(cmd.GetHeadStart() > 0 || cmd.GetTree()) && cmd.GetPolledFor() != 0:
	case cmd.GetLockDelay() < 0, cmd.GetLockDelay() > m.settings.GetMaxLockDelay():
	case !m.okText(cmd.GetOwner(), cmd.GetMetadata()):
	default:
		return true
	}
	return false
}

func (m *model) okPolling(cmd *command.Acquire) bool {
	alone := cmd.GetSession() == "" && cmd.GetSet() == nil &&
		cmd.GetMode() == Exclusive && cmd.GetTake() < 2
	return alone &&
		cmd.GetPolledFor() > 0 &&
		cmd.GetPolledFor() <= m.settings.GetMaxWait() &&
		cmd.GetWait() > 0 &&
		cmd.GetWait() <= int64(time.Second)
}

// numbered runs apply at most once per sequence number of a shared session.
func (m *model) numbered(sessionID string, request uint64, op, key string, apply func() Outcome) Outcome {
	session := m.session(sessionID)
	if request == 0 {
		return apply()
	}
	if session == nil {
		return m.noSession(sessionID)
	}

	stored, outcome := m.reply(session, request, op, key)
	if outcome.Code != Done {
		return outcome
	}
	if stored == nil {
		outcome = apply()
		m.remember(session, mReply{request, op, key, outcome.Code, outcome.Released})
		return outcome
	}

	if stored.code == Renewed && m.claim(key).isStopping() {
		session.replies = slices.DeleteFunc(session.replies, func(r mReply) bool { return r.request == request })
		return m.numbered(sessionID, request, op, key, apply)
	}

	switch stored.code {
	case Renewed:
		return Outcome{Code: Renewed, TTL: session.ttl, Deadline: session.deadline}
	case KeySpent, Broken:
		outcome = m.unlessBroken(key, stored.code)
	default:
		outcome = Outcome{Code: stored.code}
	}
	outcome.Released = stored.released
	return outcome
}

// reply looks up a stored reply. The outcome is Done if the request can proceed.
func (m *model) reply(session *mSession, request uint64, op, key string) (*mReply, Outcome) {
	for i, reply := range session.replies {
		if reply.request != request {
			continue
		}
		if reply.op != op || reply.key != key {
			return nil, Outcome{Code: RequestMismatch}
		}
		return &session.replies[i], Outcome{Code: Done}
	}

	if request <= session.forgotten {
		return nil, Outcome{Code: RequestTooOld}
	}
	return nil, Outcome{Code: Done}
}

func (m *model) remember(session *mSession, reply mReply) {
	session.replies = append(session.replies, reply)
	slices.SortFunc(session.replies, func(a, b mReply) int { return cmp.Compare(a.request, b.request) })
	for len(session.replies) > int(m.settings.GetMaxRepliesPerSession()) {
		session.forgotten = session.replies[0].request
		session.replies = session.replies[1:]
	}
}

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

func (m *model) releaseCommand(cmd *command.Release) Outcome {
	claim := m.claimOn(cmd.GetKey(), cmd.GetName())
	used, ok := m.usage(cmd, claim)
	if !ok {
		return mInvalid
	}

	recorded := 0
	if claim == nil && reportsUsage(cmd) {
		recorded = m.redeem(cmd.GetKey(), used)
	}

	outcome := m.numbered(cmd.GetSession(), cmd.GetRequest(), "release", cmd.GetKey(), func() Outcome {
		if claim == nil || cmd.GetRequest() > 0 && claim.session != cmd.GetSession() {
			return m.notHeld(cmd.GetKey())
		}
		if claim.isStopping() {
			outcome := m.releaseStopping(claim)
			if reportsUsage(cmd) {
				outcome.Released = m.redeem(cmd.GetKey(), used)
			}
			return outcome
		}

		for _, member := range claim.all() {
			if permits, reported := used[member.lock]; reported {
				m.applyUsage(member, permits)
			}
		}
		return Outcome{Code: Released, Released: m.endClaims([]*mClaim{claim}, EventReleased, nil)}
	})
	outcome.Released = max(outcome.Released, recorded)
	return outcome
}

// claimLimitReached reports whether holders and waiters together have reached their limit.
func (m *model) claimLimitReached(lock string) bool {
	limit := int(m.settings.GetMaxHoldersPerLock() + m.settings.GetMaxWaitersPerLock())
	return m.level >= legacy.VersionSharingLimits &&
		len(m.holders(lock))+len(m.waiters(lock)) >= limit
}

func (m *model) renewCommand(cmd *command.Renew) Outcome {
	if cmd.GetConfirmOnly() {
		return m.confirm(cmd)
	}

	if !m.okTTL(cmd.GetTtl(), true) {
		return mInvalid
	}
	if rejection := m.replaceMetadata(cmd); rejection != nil {
		return *rejection
	}

	renew := func() Outcome { return m.renew(cmd) }
	return m.numbered(cmd.GetSession(), cmd.GetRequest(), "renew", cmd.GetKey(), renew)
}

func (m *model) renew(cmd *command.Renew) Outcome {
	claim := m.claimOn(cmd.GetKey(), cmd.GetName())
	m.tellHolder(m.claim(cmd.GetKey()))
	if claim == nil || !claim.held || claim.isStopping() || cmd.GetRequest() > 0 && claim.session != cmd.GetSession() {
		return m.notHeld(cmd.GetKey())
	}
	return m.renewClaim(claim, cmd.GetTtl())
}

func (m *model) confirm(cmd *command.Renew) Outcome {
	claim := m.claimOn(cmd.GetKey(), cmd.GetName())
	if claim == nil || !claim.held || claim.isStopping() {
		return Outcome{Code: NotHeld}
	}
	m.setRequestID(claim, 0)
	return Outcome{Code: Done, Token: claim.token}
}

// replaceMetadata is the first step of a renewal. It returns the rejection, if there is one.
func (m *model) replaceMetadata(cmd *command.Renew) *Outcome {
	metadata := cmd.GetMetadata()
	claim := m.claimOn(cmd.GetKey(), cmd.GetName())
	switch {
	case !m.okText("", metadata):
		return &mInvalid
	case metadata == "" || claim == nil || !claim.held || claim.isStopping():
	case cmd.GetSession() != "" || claim.session != "" || claim.group != nil || m.onTask(claim):
		return &mInvalid
	case len(metadata) > len(claim.metadata) &&
		m.textWith("")+uint64(len(metadata)-len(claim.metadata)) > m.settings.GetMaxTextBytes():
		return &Outcome{Code: TooMuchText}
	default:
		claim.metadata = metadata
	}
	return nil
}

func (m *model) renewClaim(claim *mClaim, ttl int64) Outcome {
	m.setRequestID(claim, 0) // the client knows about the lease

	var outcome Outcome
	if session := m.session(claim.session); session != nil {
		outcome = m.renewLease(&session.ttl, &session.deadline, ttl)
	} else {
		outcome = m.renewLease(&claim.ttl, &claim.deadline, ttl)
	}

	outcome.Token = claim.token
	outcome.Mode, outcome.Slots = claim.shown()
	outcome.Ask = m.askOfHold(claim)
	if m.onTask(claim) {
		outcome.Task = m.taskInfo(m.taskOf(claim))
	}
	return outcome
}

func (m *model) renewLease(ttl *time.Duration, deadline *Time, asked int64) Outcome {
	if asked > 0 {
		*ttl = time.Duration(asked)
	}
	*deadline = m.now.Add(*ttl)
	return Outcome{Code: Renewed, TTL: *ttl, Deadline: *deadline}
}

func (m *model) renewSessionCommand(cmd *command.RenewSession) Outcome {
	if !m.okTTL(cmd.GetTtl(), true) {
		return mInvalid
	}

	renew := func() Outcome { return m.renewSession(cmd) }
	if m.usableSession(cmd.GetId()) == nil {
		return renew() // only shared sessions store replies
	}
	return m.numbered(cmd.GetId(), cmd.GetRequest(), "renew session", cmd.GetId(), renew)
}

func (m *model) renewSession(cmd *command.RenewSession) Outcome {
	if session := m.usableSession(cmd.GetId()); session != nil {
		return m.renewLease(&session.ttl, &session.deadline, cmd.GetTtl())
	}

	if claim := m.claim(cmd.GetId()); claim != nil && claim.session == "" && claim.held && !claim.isStopping() {
		m.setRequestID(claim, 0)
		outcome := m.renewLease(&claim.ttl, &claim.deadline, cmd.GetTtl())
		outcome.Ask = m.askOfHold(claim)
		return outcome
	}
	return m.unlessBroken(cmd.GetId(), NoSession)
}

func (m *model) endSessionCommand(cmd *command.EndSession) Outcome {
	if session := m.session(cmd.GetId()); session != nil {
		return Outcome{Code: Ended, Released: m.endSession(session, EventReleased)}
	}
	if claim := m.claim(cmd.GetId()); claim != nil && claim.session == "" {
		if claim.isStopping() {
			return m.releaseStopping(claim)
		}
		return Outcome{Code: Ended, Released: m.endClaims([]*mClaim{claim}, EventReleased, nil)}
	}
	return Outcome{Code: NoSession}
}

// firstDeadline returns when a private lease that is being granted expires.
func (m *model) firstDeadline(claim *mClaim) Time {
	if m.level >= legacy.VersionDelivery && claim.awaitsDelivery && claim.requestID != 0 {
		return m.now.Add(min(claim.ttl, time.Minute))
	}
	return m.now.Add(claim.ttl)
}

func (m *model) deliver(cmd *command.Deliver) Outcome {
	claim := m.claim(cmd.GetKey())
	if claim == nil || !claim.held || claim.isStopping() {
		return Outcome{Code: NotHeld}
	}

	if claim.session == "" {
		claim.deadline = max(claim.deadline, claim.since.Add(claim.ttl))
	}

	outcome := Outcome{Code: Done, Token: claim.token, TTL: claim.ttl, Deadline: claim.deadline}
	if session := m.session(claim.session); session != nil {
		outcome.TTL = session.ttl
		outcome.Deadline = session.deadline
	}

	if m.onTask(claim) {
		task := m.taskOf(claim)
		claim.requestID = 0
		if !task.reserved {
			task.replaced = nil
			m.dismissAll(task, EventTaskOutdated, task.outdates)
		}
		outcome.Task = m.taskInfo(task)
	}
	return outcome
}

// undelivered reports whether the task claim, which may be nil, has not been sent to its client.
func (m *model) undelivered(claim *mClaim) bool {
	if m.level < legacy.VersionDelivery || claim == nil || claim.requestID == 0 {
		return false
	}
	return claim.inSession == nil || claim.inSession.deadline <= claim.since.Add(claim.inSession.ttl)
}

func (m *model) rollBack(key string, requestID uint64, takesLease func(*mClaim) bool) Outcome {
	claim := m.claim(key)
	if claim == nil || requestID == 0 ||
		claim.requestID != requestID || (claim.held && !takesLease(claim)) {
		return Outcome{Code: Done}
	}

	if claim.isStopping() {
		m.releaseStopping(claim)
		return Outcome{Code: Done}
	}

	m.drop(claim)
	if m.onTask(claim) && claim.held {
		m.endAttempt(claim, EventTaskTakenBack)
	} else if m.onTask(claim) {
		m.taskEvent(EventTaskCancelled, claim)
	} else if claim.held {
		for _, member := range claim.all() {
			m.applyUsage(member, 0)
			m.event(EventReleased, member)
			m.rememberHold(member, EventReleased, false)
		}
	} else {
		m.emitEach(EventCancelled, claim)
	}
	m.serve(claim.locks()...)
	return Outcome{Code: Done}
}

func (m *model) poll(cmd *command.Poll) Outcome {
	for _, key := range cmd.GetKeys() {
		if claim := m.claim(key); claim != nil && !claim.held {
			claim.grace = m.now.Add(time.Duration(m.settings.GetWaiterGrace()))
		}
	}
	return Outcome{Code: Done}
}

func (m *model) openSession(cmd *command.OpenSession) Outcome {
	id := cmd.GetId()
	if !okKey(id) || !m.okTTL(cmd.GetTtl(), false) || !m.okText(cmd.GetOwner(), cmd.GetMetadata()) {
		return mInvalid
	}
	if session := m.usableSession(id); session != nil {
		return Outcome{Code: Opened, TTL: session.ttl, Deadline: session.deadline}
	}

	switch {
	case m.claim(id) != nil:
		return Outcome{Code: KeyInUse}
	case m.isSpent(id), m.session(id) != nil:
		return Outcome{Code: KeySpent}
	case len(m.sessions) >= int(m.settings.GetMaxSessions()):
		return Outcome{Code: TooManySessions}
	case m.textWith("")+uint64(len(cmd.GetOwner())+len(cmd.GetMetadata())) > m.settings.GetMaxTextBytes():
		return Outcome{Code: TooMuchText}
	}

	ttl := time.Duration(cmd.GetTtl())
	session := &mSession{
		id:       id,
		seq:      m.nextSeq(),
		ttl:      ttl,
		deadline: m.now.Add(ttl),
		opened:   m.now,
		owner:    cmd.GetOwner(),
		metadata: cmd.GetMetadata(),
	}
	m.sessions = append(m.sessions, session)
	return Outcome{Code: Opened, TTL: ttl, Deadline: session.deadline}
}

func (m *model) configure(cmd *command.Configure) Outcome {
	settings := cmd.GetSettings()
	for _, value := range []int64{
		settings.GetMaxTtl(),
		settings.GetMaxWait(),
		settings.GetMaxLockDelay(),
		settings.GetWaiterGrace(),
		settings.GetSpentRetention(),
		int64(settings.GetMaxSpent()),
		int64(settings.GetMaxLocks()),
		int64(settings.GetMaxWaitersPerLock()),
		int64(settings.GetMaxSessions()),
		int64(settings.GetMaxKeysPerSession()),
		int64(settings.GetMaxRepliesPerSession()),
		int64(settings.GetMaxName()),
		int64(settings.GetMaxOwner()),
		int64(settings.GetMaxMetadata()),
		int64(settings.GetMaxSlots()),
		int64(settings.GetMaxHoldersPerLock()),
		int64(settings.GetMaxClaims()),
		int64(settings.GetMaxTextBytes()),
	} {
		if value <= 0 {
			return mInvalid
		}
	}

	if settings.GetHistoryRetention() < 0 {
		return mInvalid
	}

	m.settings = settings
	m.pruneMarkers()
	m.pruneReceipts()
	m.forgetSpent()
	m.pruneHistory()
	return Outcome{Code: Done}
}
