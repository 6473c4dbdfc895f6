package locktable

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file models tasks and schedules. A task claim is an ordinary claim on a lock whose name
// starts with mTaskMark, which no valid name contains.

const mTaskMark = "\x00"

type mTask struct {
	name               string
	status             TaskStatus
	attempts           uint32
	terms              *command.ClaimTask // the newest claim
	token              uint64
	slotStart, slotEnd int64
	text, progress     string
	owner, meta        string
	since, ended       Time
	at                 Time
	timer              uint64 // seq of the deadline; 0: none
	finisher           string
	finisherFailed     bool
	ran                bool
	lastRun            Time
	revision           uint64
}

func (m *model) onTask(c *mClaim) bool { return strings.HasPrefix(c.lock, mTaskMark) }

func (m *model) task(name string) *mTask {
	for _, x := range m.tasks {
		if x.name == name {
			return x
		}
	}
	return nil
}

func (m *model) taskOf(c *mClaim) *mTask { return m.task(strings.TrimPrefix(c.lock, mTaskMark)) }

func (m *model) claimant(x *mTask) *mClaim {
	for _, c := range m.holders(mTaskMark + x.name) {
		return c
	}
	return nil
}

func (m *model) waitersFor(x *mTask) []*mClaim { return m.waiters(mTaskMark + x.name) }

// wall returns the wall clock time, or cluster time if that is unknown.
func (m *model) wall() int64 {
	if wall, ok := m.Calendar(m.now); ok {
		return wall
	}
	return int64(m.now)
}

func (m *model) inSlot(a *command.ClaimTask) bool {
	return len(m.anchors) > 0 && a.GetSlotStart() <= m.wall() && m.wall() < a.GetSlotEnd()
}

// wallToCluster converts a wall clock time to cluster time.
func (m *model) wallToCluster(at int64) Time {
	if at <= m.wall() {
		return m.now
	}
	return m.now.Add(time.Duration(at - m.wall()))
}

func (m *model) okClaim(a *command.ClaimTask) bool {
	makeRetry := &command.Acquire{
		Name: a.GetName(), Key: a.GetKey(), Session: a.GetSession(), Ttl: a.GetTtl(), Wait: a.GetWait(), Owner: a.GetOwner(),
		Metadata: a.GetMetadata(), Request: a.GetRequest(),
	}
	long := int64(100 * 366 * 24 * time.Hour)
	switch {
	case !m.okAcquire(makeRetry), a.GetKeep() > long:
	case a.GetRevision() >= 1<<53, a.GetRevision() > 0 && (a.GetSlotEnd() != 0 || a.GetAtLeast() != 0):
	case a.GetRetryDelay() < 0, a.GetRetryDelay() > long, a.GetAtLeast() < 0, a.GetAtLeast() > long:
	case a.GetSlotStart() < 0, a.GetSlotEnd() < 0, a.GetSlotStart() >= a.GetSlotEnd() && a.GetSlotEnd()+a.GetSlotStart() != 0:
	default:
		return true
	}
	return false
}

func (m *model) okResult(text string) bool {
	most := 16 << 10
	if n := int(m.settings.GetMaxResult()); n > 0 {
		most = n
	}
	return len(text) <= most && utf8.ValidString(text)
}

func (m *model) maxTasks() int {
	if n := int(m.settings.GetMaxTasks()); n > 0 {
		return n
	}
	return 1_000_000
}

func (m *model) claimTask(a *command.ClaimTask) Outcome {
	if !m.okClaim(a) {
		return mInvalid
	}
	s := m.session(a.GetSession())
	if a.GetRequest() == 0 {
		return m.claimKey(a)
	}
	if s == nil {
		return m.noSession(a.GetSession())
	}
	r, o := m.reply(s, a.GetRequest(), "claim", a.GetKey())
	x := m.task(a.GetName())
	switch {
	case o.Code != Done:
		return o
	case r == nil:
		o := m.claimKey(a)
		if o.Code != SlotPassed { // the gateway retries with another slot
			m.remember(s, mReply{a.GetRequest(), "claim", a.GetKey(), o.Code, 0})
		}
		return o
	case r.code == NotClaimable || (r.code == KeySpent || r.code == Broken) && x != nil && x.finisher == a.GetKey():
		return Outcome{Code: NotClaimable, Task: m.describeTask(a.GetName())}
	case r.code == Outdated:
		return Outcome{Code: Outdated, Task: m.describeTask(a.GetName())}
	case r.code == KeySpent || r.code == Broken:
		return m.unlessBroken(a.GetKey(), r.code)
	case r.code != Granted && r.code != Waiting:
		return Outcome{Code: r.code}
	}
	o = m.claimKey(a)
	if o.Code != KeyInUse && o.Code != SlotPassed {
		r.code = o.Code
	}
	return o
}

func (m *model) claimKey(a *command.ClaimTask) Outcome {
	c, x := m.claim(a.GetKey()), m.task(a.GetName())
	switch {
	case c != nil && (c.lock != mTaskMark+a.GetName() || c.session != a.GetSession() || c.asked.GetRevision() != a.GetRevision()):
		return Outcome{Code: KeyInUse}
	case c != nil && c.held:
		if c.requestID != a.GetRequestId() { // otherwise the client has not seen the grant yet
			c.requestID = 0
		}
		return m.claimed(c)
	case c != nil && a.GetWait() == 0:
		m.drop(c)
		m.taskEvent(EventTaskWaitEnded, c)
		m.serve(c.lock)
		return Outcome{Code: NotClaimable, Task: m.describeTask(a.GetName())}
	case c != nil:
		if c.requestID != a.GetRequestId() {
			m.taskEvent(EventSuperseded, c)
		}
		m.attach(c, &command.Acquire{RequestId: a.GetRequestId(), Wait: a.GetWait()})
		return Outcome{Code: Waiting, Position: m.position(c), Task: m.describeTask(a.GetName())}
	case x != nil && x.finisher == a.GetKey():
		return Outcome{Code: NotClaimable, Task: m.describeTask(a.GetName())}
	case m.isSpent(a.GetKey()):
		return m.unlessBroken(a.GetKey(), KeySpent)
	case m.session(a.GetKey()) != nil:
		return Outcome{Code: KeyInUse}
	case a.GetSession() != "" && m.session(a.GetSession()) == nil:
		return m.noSession(a.GetSession())
	case a.GetSession() != "" && len(m.claimsOf(a.GetSession())) >= int(m.settings.GetMaxKeysPerSession()):
		return Outcome{Code: TooManyKeys}
	}
	return m.claimFresh(x, a)
}

func (m *model) claimFresh(x *mTask, a *command.ClaimTask) Outcome {
	scheduled := a.GetSlotEnd() != 0
	if scheduled && !m.inSlot(a) {
		return Outcome{Code: SlotPassed}
	}
	if x == nil && len(m.tasks) >= m.maxTasks() {
		return Outcome{Code: TooManyTasks}
	}
	if x != nil && a.GetRevision() > 0 && a.GetRevision() < x.revision {
		return Outcome{Code: Outdated, Task: m.describeTask(x.name)}
	}
	newRun := x != nil && x.status != TaskRunning && scheduled && (x.slotEnd == 0 || a.GetSlotStart() > x.slotStart)
	if newRun && x.ran {
		if again := x.lastRun.Add(time.Duration(max(a.GetAtLeast(), x.terms.GetAtLeast()))); again > m.now {
			o := Outcome{Code: NotClaimable, Task: m.describeTask(x.name)}
			o.Task.ClaimableAt = again
			return o
		}
	}
	free := x == nil || newRun || x.status != TaskRunning && a.GetRevision() > x.revision || x.status == TaskOpen && x.at <= m.now && m.mayAttempt(x, a)
	text := m.textWith("") + uint64(len(a.GetOwner())+len(a.GetMetadata()))
	if x == nil {
		text += uint64(len(a.GetName()) + 32)
	}
	switch {
	case !free && (a.GetWait() == 0 || x.status != TaskRunning && x.status != TaskOpen):
		return Outcome{Code: NotClaimable, Task: m.describeTask(x.name)}
	case !free && len(m.waitersFor(x)) >= int(m.settings.GetMaxWaitersPerLock()):
		return Outcome{Code: TooManyWaiters}
	case !free && m.claimLimitReached(mTaskMark+x.name):
		return Outcome{Code: TooManyHolders}
	case len(m.claims) >= int(m.settings.GetMaxClaims()):
		return Outcome{Code: TooManyKeys}
	case text > m.settings.GetMaxTextBytes():
		return Outcome{Code: TooMuchText}
	}
	if x == nil {
		x = &mTask{name: a.GetName()}
		m.tasks = append(m.tasks, x)
		slices.SortFunc(m.tasks, func(a, b *mTask) int { return cmp.Compare(a.name, b.name) })
		newRun = true
	}
	if newRun {
		x.slotStart, x.slotEnd, x.attempts, x.text = a.GetSlotStart(), a.GetSlotEnd(), 0, ""
	}
	c := &mClaim{
		key: a.GetKey(), session: a.GetSession(), lock: mTaskMark + x.name, owner: a.GetOwner(), meta: a.GetMetadata(), seq: m.nextSeq(),
		queued: m.now, ttl: time.Duration(a.GetTtl()), asked: a,
	}
	if s := m.session(c.session); s != nil {
		c.sessionOwner = s.owner
	}
	m.claims = append(m.claims, c)
	m.attach(c, &command.Acquire{RequestId: a.GetRequestId(), Wait: a.GetWait()})
	if free {
		m.beginAttempt(x, c)
		return m.claimed(c)
	}
	m.taskEvent(EventTaskQueued, c)
	return Outcome{Code: Waiting, Position: m.position(c), Task: m.describeTask(x.name)}
}

// mayAttempt reports whether a's own limits allow another attempt.
func (m *model) mayAttempt(x *mTask, a *command.ClaimTask) bool {
	return a.GetMaxAttempts() == 0 || a.GetMaxAttempts() > x.attempts
}

func (m *model) claimed(c *mClaim) Outcome {
	o := m.granted(c)
	o.Task = m.taskInfo(m.taskOf(c))
	return o
}

func (m *model) beginAttempt(x *mTask, c *mClaim) {
	if r := c.asked.GetRevision(); r > x.revision {
		x.revision, x.attempts, x.text = r, 0, ""
	}
	m.token++
	m.grants++
	c.held, c.token, c.nth, c.since, c.waited = true, m.token, m.grants, m.now, m.now.Sub(c.queued)
	if c.session == "" {
		c.deadline = m.now.Add(c.ttl)
	}
	x.status, x.terms, x.token, x.since, x.ended, x.progress = TaskRunning, c.asked, c.token, m.now, 0, ""
	x.owner, x.meta = "", ""
	x.attempts++
	m.until(x, 0)
	m.taskEvent(EventTaskClaimed, c)
	for _, w := range m.waitersFor(x) {
		if r := w.asked.GetRevision(); r > 0 && r < x.revision {
			m.drop(w)
			m.taskEvent(EventTaskOutdated, w)
		}
	}
}

// until sets x's deadline.
func (m *model) until(x *mTask, at Time) {
	x.at, x.timer = at, 0
	if at > m.now && at != Never {
		x.timer = m.nextSeq()
	}
}
