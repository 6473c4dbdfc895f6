package locktable

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

func (m *model) okTTL(ttl int64, zero bool) bool {
	return ttl >= 0 && ttl <= m.settings.GetMaxTtl() && (zero || ttl > 0)
}

func (m *model) okText(owner, meta string) bool {
	return len(owner) <= int(m.settings.GetMaxOwner()) && len(meta) <= int(m.settings.GetMaxMetadata()) &&
		utf8.ValidString(owner) && utf8.ValidString(meta)
}

func (m *model) okName(name string) bool {
	if name == "" || name == "." || name == ".." || len(name) > int(m.settings.GetMaxName()) || !utf8.ValidString(name) {
		return false
	}
	for _, r := range name {
		if unicode.IsControl(r) {
			return false
		}
	}
	return true
}

// mInvalid rejects a command. The tests do not compare the wording.
var mInvalid = Outcome{Code: Invalid, Detail: "a rule was broken"}

func okKey(s string) bool {
	_, ok := ParseKey(s)
	return ok
}

func (m *model) okAcquire(a *command.Acquire) bool {
	shared := a.GetSession() != ""
	switch {
	case !m.okLocks(a), !okKey(a.GetKey()), shared && !okKey(a.GetSession()), a.GetKey() == a.GetSession():
	case shared && a.GetTtl() != 0, !shared && !m.okTTL(a.GetTtl(), false), !shared && a.GetRequest() != 0:
	case a.GetWait() > m.settings.GetMaxWait(), a.GetPolledFor() != 0 && !m.okPolling(a):
	case a.GetHeadStart() < 0, a.GetHeadStart() > int64(3660*24*time.Hour), (a.GetHeadStart() > 0 || a.GetTree()) && a.GetPolledFor() != 0:
	case a.GetLockDelay() < 0, a.GetLockDelay() > m.settings.GetMaxLockDelay():
	case !m.okText(a.GetOwner(), a.GetMetadata()):
	default:
		return true
	}
	return false
}

func (m *model) okPolling(a *command.Acquire) bool {
	alone := a.GetSession() == "" && a.GetSet() == nil && a.GetMode() == Exclusive && a.GetTake() < 2
	return alone && a.GetPolledFor() > 0 && a.GetPolledFor() <= m.settings.GetMaxWait() && a.GetWait() > 0 && a.GetWait() <= int64(time.Second)
}

// numbered runs f at most once per sequence number of a shared session.
func (m *model) numbered(session string, request uint64, op, key string, f func() Outcome) Outcome {
	s := m.session(session)
	if request == 0 {
		return f()
	}
	if s == nil {
		return m.noSession(session)
	}
	if r, o := m.reply(s, request, op, key); o.Code != Done {
		return o
	} else if r == nil {
		o := f()
		m.remember(s, mReply{request, op, key, o.Code, o.Released})
		return o
	} else if r.code == Renewed {
		return Outcome{Code: Renewed, TTL: s.ttl, Deadline: s.deadline}
	} else {
		o := m.unlessBroken(key, r.code)
		if r.code != KeySpent && r.code != Broken {
			o = Outcome{Code: r.code}
		}
		o.Released = r.released
		return o
	}
}

// reply looks up a stored reply. The outcome is Done if the request can proceed.
func (m *model) reply(s *mSession, request uint64, op, key string) (*mReply, Outcome) {
	for i, r := range s.replies {
		if r.request != request {
			continue
		}
		if r.op != op || r.key != key {
			return nil, Outcome{Code: RequestMismatch}
		}
		return &s.replies[i], Outcome{Code: Done}
	}
	if request <= s.forgotten {
		return nil, Outcome{Code: RequestTooOld}
	}
	return nil, Outcome{Code: Done}
}

func (m *model) remember(s *mSession, r mReply) {
	s.replies = append(s.replies, r)
	slices.SortFunc(s.replies, func(a, b mReply) int { return cmp.Compare(a.request, b.request) })
	for len(s.replies) > int(m.settings.GetMaxRepliesPerSession()) {
		s.forgotten = s.replies[0].request
		s.replies = s.replies[1:]
	}
}

func (m *model) acquire(a *command.Acquire) Outcome {
	if !m.okAcquire(a) {
		return mInvalid
	}
	s := m.session(a.GetSession())
	if a.GetRequest() == 0 {
		return m.acquireKey(a)
	}
	if s == nil {
		return m.noSession(a.GetSession())
	}
	r, o := m.reply(s, a.GetRequest(), "acquire", a.GetKey())
	if o.Code != Done {
		return o
	}
	if r == nil {
		o := m.acquireKey(a)
		m.remember(s, mReply{a.GetRequest(), "acquire", a.GetKey(), o.Code, 0})
		return o
	}
	if r.code == Held {
		return m.heldOnRetry(a)
	}
	if r.code == KeySpent || r.code == Broken {
		return m.unlessBroken(a.GetKey(), r.code)
	}
	if r.code != Granted && r.code != Waiting {
		return Outcome{Code: r.code}
	}
	// Either the key's state determines the outcome, or it was revoked without being spent. A
	// mismatched duplicate changes nothing.
	o = m.acquireKey(a)
	if o.Code != KeyInUse {
		r.code = o.Code
	}
	return o
}

func (m *model) acquireKey(a *command.Acquire) Outcome {
	o := m.grantKey(a)
	if a.GetNeeded() > 0 && o.Code == Granted {
		o.Names = strings.Join(m.claim(a.GetKey()).locks(), "\n")
	}
	return o
}

func (m *model) grantKey(a *command.Acquire) Outcome {
	if c := m.claim(a.GetKey()); c != nil {
		return m.retriedAcquire(c, a)
	}
	if m.isSpent(a.GetKey()) {
		return m.unlessBroken(a.GetKey(), KeySpent)
	}
	if m.session(a.GetKey()) != nil {
		return Outcome{Code: KeyInUse}
	}
	if a.GetSession() != "" && m.session(a.GetSession()) == nil {
		return m.noSession(a.GetSession())
	}
	return m.enter(a)
}

func (m *model) noSession(id string) Outcome {
	if c := m.claim(id); c != nil && c.session == "" {
		return Outcome{Code: SessionPrivate}
	}
	return Outcome{Code: NoSession}
}

// retriedAcquire handles an acquire whose key is known.
func (m *model) retriedAcquire(c *mClaim, a *command.Acquire) Outcome {
	if !m.sameRequest(c, a) {
		return Outcome{Code: KeyInUse}
	}
	if c.held {
		if c.requestID != a.GetRequestId() { // otherwise the client has not seen the grant yet
			m.setRequestID(c, 0)
		}
		return m.granted(c)
	}
	if a.GetWait() == 0 {
		m.drop(c)
		m.timedOut(c)
		m.serve(c.locks()...)
		return m.heldOnRetry(a)
	}
	if c.requestID != a.GetRequestId() {
		m.event(EventSuperseded, c)
	}
	m.attach(c, a)
	return m.waiting(c)
}

func (m *model) attach(c *mClaim, a *command.Acquire) {
	c.inSession = m.session(c.session)
	m.setRequestID(c, a.GetRequestId())
	for _, x := range c.all() {
		x.awaitsDelivery = a.GetWait() != 0 || a.GetAwaitDelivery() || m.onTask(c)
		x.grace = m.now.Add(time.Duration(m.settings.GetWaiterGrace()))
		x.waitUntil = Never
		if a.GetWait() >= 0 {
			x.waitUntil = m.now.Add(time.Duration(a.GetWait()))
		}
	}
}

func (m *model) granted(c *mClaim) Outcome {
	o := Outcome{Code: Granted, Permits: c.allPermits(), Members: c.members(), Token: c.token, Waited: c.waited}
	o.Mode, o.Slots = c.shown()
	o.TTL, o.Deadline = m.ttlAndDeadline(c)
	return o
}

func (m *model) waiting(c *mClaim) Outcome {
	o := Outcome{Code: Waiting, Position: m.worstPosition(c), Expected: m.expectedWaitOf(c), HeadStart: c.headStart, BlockedBy: m.blockedBy(c.all()...)}
	o.Mode, o.Slots = c.shown()
	return o
}

// textWith returns the total text bytes, as if the lock existed.
func (m *model) textWith(lock string) uint64 {
	n := 0
	names := m.locks()
	for _, b := range m.blocks {
		if !slices.Contains(names, b.lock) {
			names = append(names, b.lock)
		}
	}
	for _, l := range m.limits {
		if !slices.Contains(names, l.lock) {
			names = append(names, l.lock)
		}
	}
	for _, r := range m.rates {
		if len(r.uses) > 0 && !slices.Contains(names, r.lock) {
			names = append(names, r.lock)
		}
		n += 16 * len(r.uses)
	}
	if lock != "" && !slices.Contains(names, lock) {
		names = append(names, lock)
	}
	for _, name := range names {
		n += len(name)
	}
	for _, c := range m.claims {
		n += len(c.owner) + len(c.meta) + m.setText(c) + mPermitText(c.take)
	}
	for _, x := range m.tasks {
		n += x.taskText()
	}
	for _, s := range m.sessions {
		n += len(s.owner) + len(s.meta)
	}
	for _, a := range m.asks {
		n += len(a.owner) + len(a.reason)
	}
	return uint64(n)
}

// enter handles an acquire with a new key.
func (m *model) enter(a *command.Acquire) Outcome {
	listed := max(1, len(a.GetSet())) // including the members that a pool skips
	a = m.limited(a)
	m.arrive(a)
	session := a.GetSession()
	if session != "" && len(m.claimsOf(session))+listed > int(m.settings.GetMaxKeysPerSession()) {
		return Outcome{Code: TooManyKeys}
	}
	if a.GetSet() != nil {
		return m.enterSet(a)
	}
	lock := a.GetName()
	holders, waiters := m.holders(lock), m.waiters(lock)
	own := m.ownHold(a.GetSession(), lock)
	free := own != nil || m.grantableNow(lock, a) || (m.level == 5 && m.mayPassInVersion5(a))
	switch {
	case m.checkFit(lock, a) != nil:
		return *m.checkFit(lock, a)
	case own != nil && own.mode != a.GetMode():
		return Outcome{Code: ModeMismatch}
	case !m.known(lock) && m.Stats().Locks >= int(m.settings.GetMaxLocks()):
		return Outcome{Code: TooManyLocks}
	case !free && a.GetWait() == 0:
		return m.heldOutcome(a)
	case !free && len(waiters) >= int(m.settings.GetMaxWaitersPerLock()):
		return Outcome{Code: TooManyWaiters}
	case free && len(holders) >= int(m.settings.GetMaxHoldersPerLock()), m.claimLimitReached(lock):
		return Outcome{Code: TooManyHolders}
	case len(m.claims) >= int(m.settings.GetMaxClaims()):
		return Outcome{Code: TooManyKeys}
	case m.textWith(lock)+uint64(len(a.GetOwner())+len(a.GetMetadata())+mPermitText(a.GetTake())) > m.settings.GetMaxTextBytes():
		return Outcome{Code: TooMuchText}
	}
	c := m.newClaim(a, lock, a)
	if !free && m.level >= 2 && !m.overtakes([]*mClaim{c}) {
		if cycle := m.deadlock(session, []*mClaim{c}); cycle != nil {
			return Outcome{Code: Deadlock, Cycle: cycle}
		}
	}
	m.fixKind(c)
	c.seq = m.nextSeq()
	m.enqueue(c)
	m.claims = append(m.claims, c)
	m.attach(c, a)
	if free {
		m.grant(c)
		return m.granted(c)
	}
	m.event(EventQueued, c)
	return m.waiting(c)
}

func (m *model) newClaim(a *command.Acquire, lock string, w mLockSpec) *mClaim {
	c := &mClaim{
		key: a.GetKey(), session: a.GetSession(), lock: lock, mode: w.GetMode(), slots: w.GetSlots(), take: mTake(w.GetTake()), owner: a.GetOwner(),
		per: time.Duration(w.GetPer()), tree: w.GetTree(), rank: m.newcomer.rank, headStart: m.newcomer.headStart,
		meta: a.GetMetadata(), queued: max(0, m.now-Time(a.GetPolledFor())), ttl: time.Duration(a.GetTtl()), delay: time.Duration(a.GetLockDelay()),
	}
	if s := m.session(c.session); s != nil {
		c.sessionOwner = s.owner
	}
	return c
}

func (m *model) releaseCommand(r *command.Release) Outcome {
	c := m.claimOn(r.GetKey(), r.GetName())
	used, ok := m.usage(r, c)
	if !ok {
		return mInvalid
	}
	recorded := 0
	if c == nil && reportsUsage(r) {
		recorded = m.redeem(r.GetKey(), used)
	}
	o := m.numbered(r.GetSession(), r.GetRequest(), "release", r.GetKey(), func() Outcome {
		if c == nil || r.GetRequest() > 0 && c.session != r.GetSession() {
			return m.notHeld(r.GetKey())
		}
		for _, x := range c.all() {
			if n, reported := used[x.lock]; reported {
				m.applyUsage(x, n)
			}
		}
		return Outcome{Code: Released, Released: m.endClaims([]*mClaim{c}, EventReleased, nil)}
	})
	o.Released = max(o.Released, recorded)
	return o
}

// endSessions ends all shared sessions: the model has no access tokens.
func (m *model) endSessions() Outcome {
	all := slices.SortedFunc(slices.Values(m.sessions), func(a, b *mSession) int { return cmp.Compare(a.id, b.id) })
	for _, s := range all {
		m.endSession(s, EventExpired)
	}
	return Outcome{Code: Ended, Released: len(all)}
}

// claimLimitReached reports whether holders and waiters together have reached their limit.
func (m *model) claimLimitReached(lock string) bool {
	return m.level >= 5 && len(m.holders(lock))+len(m.waiters(lock)) >= int(m.settings.GetMaxHoldersPerLock()+m.settings.GetMaxWaitersPerLock())
}

func (m *model) renew(r *command.Renew) Outcome {
	c := m.claimOn(r.GetKey(), r.GetName())
	if c == nil || !c.held || r.GetRequest() > 0 && c.session != r.GetSession() {
		return m.notHeld(r.GetKey())
	}
	return m.renewClaim(c, r.GetTtl())
}

func (m *model) confirm(r *command.Renew) Outcome {
	c := m.claimOn(r.GetKey(), r.GetName())
	if c == nil || !c.held {
		return Outcome{Code: NotHeld}
	}
	m.setRequestID(c, 0)
	return Outcome{Code: Done, Token: c.token}
}

// replaceMetadata is the first step of a renewal. It returns the rejection, if there is one.
func (m *model) replaceMetadata(r *command.Renew) *Outcome {
	meta, c := r.GetMetadata(), m.claimOn(r.GetKey(), r.GetName())
	switch {
	case !m.okText("", meta):
		return &mInvalid
	case meta == "" || c == nil || !c.held:
	case r.GetSession() != "" || c.session != "" || c.group != nil || m.onTask(c):
		return &mInvalid
	case len(meta) > len(c.meta) && m.textWith("")+uint64(len(meta)-len(c.meta)) > m.settings.GetMaxTextBytes():
		return &Outcome{Code: TooMuchText}
	default:
		c.meta = meta
	}
	return nil
}

func (m *model) renewClaim(c *mClaim, ttl int64) Outcome {
	m.setRequestID(c, 0) // the client knows about the lease
	var o Outcome
	if s := m.session(c.session); s != nil {
		o = m.renewLease(&s.ttl, &s.deadline, ttl)
	} else {
		o = m.renewLease(&c.ttl, &c.deadline, ttl)
	}
	o.Token = c.token
	o.Mode, o.Slots = c.shown()
	o.Ask = m.askOfHold(c)
	if m.onTask(c) {
		o.Task = m.taskInfo(m.taskOf(c))
	}
	return o
}

func (m *model) renewLease(ttl *time.Duration, deadline *Time, asked int64) Outcome {
	if asked > 0 {
		*ttl = time.Duration(asked)
	}
	*deadline = m.now.Add(*ttl)
	return Outcome{Code: Renewed, TTL: *ttl, Deadline: *deadline}
}

func (m *model) renewSession(r *command.RenewSession) Outcome {
	if s := m.session(r.GetId()); s != nil {
		return m.renewLease(&s.ttl, &s.deadline, r.GetTtl())
	}
	if c := m.claim(r.GetId()); c != nil && c.session == "" && c.held {
		m.setRequestID(c, 0)
		o := m.renewLease(&c.ttl, &c.deadline, r.GetTtl())
		o.Ask = m.askOfHold(c)
		return o
	}
	return m.unlessBroken(r.GetId(), NoSession)
}

func (m *model) endSessionCommand(e *command.EndSession) Outcome {
	if s := m.session(e.GetId()); s != nil {
		return Outcome{Code: Ended, Released: m.endSession(s, EventReleased)}
	}
	if c := m.claim(e.GetId()); c != nil && c.session == "" {
		return Outcome{Code: Ended, Released: m.endClaims([]*mClaim{c}, EventReleased, nil)}
	}
	return Outcome{Code: NoSession}
}

// firstDeadline returns when the private lease c, which is being granted, expires.
func (m *model) firstDeadline(c *mClaim) Time {
	if m.level >= 8 && c.awaitsDelivery && c.requestID != 0 {
		return m.now.Add(min(c.ttl, time.Minute))
	}
	return m.now.Add(c.ttl)
}

func (m *model) deliver(d *command.Deliver) Outcome {
	c := m.claim(d.GetKey())
	if c == nil || !c.held {
		return Outcome{Code: NotHeld}
	}
	if c.session == "" {
		c.deadline = max(c.deadline, c.since.Add(c.ttl))
	}
	o := Outcome{Code: Done, Token: c.token, TTL: c.ttl, Deadline: c.deadline}
	if s := m.session(c.session); s != nil {
		o.TTL, o.Deadline = s.ttl, s.deadline
	}
	if m.onTask(c) {
		x := m.taskOf(c)
		if c.requestID = 0; !x.reserved {
			x.replaced = nil
			m.dismissAll(x, EventTaskOutdated, x.outdates)
		}
		o.Task = m.taskInfo(x)
	}
	return o
}

// undelivered reports whether the task claim c, which may be nil, has not been sent to its client.
func (m *model) undelivered(c *mClaim) bool {
	if m.level < 8 || c == nil || c.requestID == 0 {
		return false
	}
	return c.inSession == nil || c.inSession.deadline <= c.since.Add(c.inSession.ttl)
}

func (m *model) rollBack(key string, requestID uint64, takesLease func(*mClaim) bool) Outcome {
	c := m.claim(key)
	if c == nil || requestID == 0 || c.requestID != requestID || (c.held && !takesLease(c)) {
		return Outcome{Code: Done}
	}
	m.drop(c)
	if m.onTask(c) && c.held {
		m.endAttempt(c, EventTaskTakenBack)
	} else if m.onTask(c) {
		m.taskEvent(EventTaskCancelled, c)
	} else if c.held {
		for _, x := range c.all() {
			m.applyUsage(x, 0)
			m.event(EventReleased, x)
			m.rememberHold(x, EventReleased, false)
		}
	} else {
		m.emitEach(EventCancelled, c)
	}
	m.serve(c.locks()...)
	return Outcome{Code: Done}
}

func (m *model) poll(p *command.Poll) Outcome {
	for _, k := range p.GetKeys() {
		if c := m.claim(k); c != nil && !c.held {
			c.grace = m.now.Add(time.Duration(m.settings.GetWaiterGrace()))
		}
	}
	return Outcome{Code: Done}
}

func (m *model) openSession(o *command.OpenSession) Outcome {
	id := o.GetId()
	if !okKey(id) || !m.okTTL(o.GetTtl(), false) || !m.okText(o.GetOwner(), o.GetMetadata()) {
		return mInvalid
	}
	if s := m.session(id); s != nil {
		return Outcome{Code: Opened, TTL: s.ttl, Deadline: s.deadline}
	}
	switch {
	case m.claim(id) != nil:
		return Outcome{Code: KeyInUse}
	case m.isSpent(id):
		return Outcome{Code: KeySpent}
	case len(m.sessions) >= int(m.settings.GetMaxSessions()):
		return Outcome{Code: TooManySessions}
	case m.textWith("")+uint64(len(o.GetOwner())+len(o.GetMetadata())) > m.settings.GetMaxTextBytes():
		return Outcome{Code: TooMuchText}
	}
	ttl := time.Duration(o.GetTtl())
	s := &mSession{
		id: id, seq: m.nextSeq(), ttl: ttl, deadline: m.now.Add(ttl), opened: m.now, owner: o.GetOwner(), meta: o.GetMetadata(),
	}
	m.sessions = append(m.sessions, s)
	return Outcome{Code: Opened, TTL: ttl, Deadline: s.deadline}
}

func (m *model) configure(c *command.Configure) Outcome {
	s := c.GetSettings()
	for _, v := range []int64{
		s.GetMaxTtl(), s.GetMaxWait(), s.GetMaxLockDelay(), s.GetWaiterGrace(), s.GetSpentRetention(), int64(s.GetMaxSpent()),
		int64(s.GetMaxLocks()), int64(s.GetMaxWaitersPerLock()), int64(s.GetMaxSessions()), int64(s.GetMaxKeysPerSession()),
		int64(s.GetMaxRepliesPerSession()), int64(s.GetMaxName()), int64(s.GetMaxOwner()), int64(s.GetMaxMetadata()),
		int64(s.GetMaxSlots()), int64(s.GetMaxHoldersPerLock()), int64(s.GetMaxClaims()), int64(s.GetMaxTextBytes()),
	} {
		if v <= 0 {
			return mInvalid
		}
	}
	if s.GetHistoryRetention() < 0 {
		return mInvalid
	}
	m.settings = s
	m.pruneMarkers()
	m.pruneReceipts()
	m.forgetSpent()
	m.pruneHistory()
	return Outcome{Code: Done}
}
