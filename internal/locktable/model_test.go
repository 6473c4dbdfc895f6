package locktable

import (
	"cmp"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// model is a naive implementation of the rules in doc.go, with slices and linear scans instead of
// heaps and indexes. It is the oracle of the random tests, and shares only value types with Table.
type model struct {
	now      Time
	token    uint64
	seq      uint64
	grants   int
	settings *command.Settings
	claims   []*mClaim // in order of arrival
	sessions []*mSession
	blocks   []*mBlock
	spent    []mSpent // oldest first
	tasks    []*mTask // by name
	anchors  []mAnchor
	ending   *mSession // the session whose claims are being removed
	events   []Event
	graphs   []*mGraph // one per deadlock in this entry; nil for a self-deadlock
	mOperator
	access map[string]bool // access token names
	limits []mLimit
	mRates
	mOptimistic
	receipts  []mReceipt
	allTrees  []string        // of a reduced copy: the trees before the reduction
	newcomer  mClaim          // session, rank and head start of the acquire being decided
	inherited time.Duration   // the part of its head start that it did not ask for
	loose     map[string]bool // sessions granted a pool lock while waiting for another lock
}

// mClaim is a lease or a waiter.
type mClaim struct {
	key, session     string // session "" is private
	lock             string
	mode             Mode
	slots, take      uint32
	per              time.Duration
	from             Time     // rate limit lease: when its permits start to count
	permits          []uint32 // permit numbers
	owner, meta      string
	sessionOwner     string
	seq              uint64
	held             bool
	nth              int // order of the grant among all grants
	token            uint64
	queued, since    Time
	waited           time.Duration
	ttl, delay       time.Duration
	deadline         Time // lease in a private session
	waitUntil, grace Time // waiter
	requestID        uint64
	awaitsDelivery   bool
	inSession        *mSession // nil for a private claim
	pos              int       // waiter: orders the queue
	tree             bool
	wasWaiting       bool               // of a reduced copy: it was a waiter before the reduction
	paused           bool               // of a reduced copy: it was waiting for a paused lock
	rank             mRank              // of a waiter
	headStart        time.Duration      // of a waiter
	group            []*mClaim          // of a set: the claims that share its key, in the order of names
	needed           int                // pool waiter: the number of locks it needs; 0 means all
	asked            *command.ClaimTask // task claim: the request
	otherRun         bool               // task claim: it has a schedule, and waits behind another run
}

type mSession struct {
	id               string
	seq              uint64
	ttl              time.Duration
	deadline, opened Time
	owner, meta      string
	forgotten        uint64
	replies          []mReply // by number
}

type mReply struct {
	request  uint64
	op       string
	key      string
	code     Code
	released int
}

type mBlock struct {
	tree  bool
	lock  string
	until Time
	seq   uint64
}

type mSpent struct {
	key    string
	at     Time
	broken bool    // its break reason is still stored
	report mReport // if it finished an attempt of a task
	mCause
}

func newModel(s *command.Settings) *model {
	return &model{settings: s, mOperator: mOperator{level: command.Version}, loose: map[string]bool{}}
}

func (m *model) Now() Time { return m.now }

// Apply models Table.Apply.
func (m *model) Apply(now Time, cmds []*command.Command) ([]Outcome, []Event) {
	m.now = max(m.now, now)
	m.events, m.graphs = nil, nil
	m.expireTickets()
	m.pruneMarkers()
	m.pruneReceipts()
	m.pruneHistory()
	for _, c := range cmds {
		if p := c.GetPoll(); p != nil {
			m.poll(p)
		}
	}
	for m.fireOne() {
	}
	m.forgetSpent()
	m.pruneHistory()
	var out []Outcome
	for _, c := range cmds {
		o := m.run(c)
		o.Now = m.now
		out = append(out, o)
	}
	return out, m.events
}

func (m *model) run(c *command.Command) Outcome {
	switch op := c.GetOp().(type) {
	case *command.Command_Acquire:
		return m.acquire(op.Acquire)
	case *command.Command_Release:
		r := op.Release
		return m.releaseCommand(r)
	case *command.Command_EndSessions:
		return m.endSessions()
	case *command.Command_ResetLock:
		return m.resetLock(op.ResetLock)
	case *command.Command_Renew:
		r := op.Renew
		if r.GetConfirmOnly() {
			return m.confirm(r)
		}
		if !m.okTTL(r.GetTtl(), true) {
			return mInvalid
		}
		if o := m.replaceMetadata(r); o != nil {
			return *o
		}
		return m.numbered(r.GetSession(), r.GetRequest(), "renew", r.GetKey(), func() Outcome { return m.renew(r) })
	case *command.Command_RenewSession:
		r := op.RenewSession
		if !m.okTTL(r.GetTtl(), true) {
			return mInvalid
		}
		if m.session(r.GetId()) == nil {
			return m.renewSession(r) // only shared sessions store replies
		}
		return m.numbered(r.GetId(), r.GetRequest(), "renew session", r.GetId(), func() Outcome { return m.renewSession(r) })
	case *command.Command_Abandon:
		return m.rollBack(op.Abandon.GetKey(), op.Abandon.GetRequestId(), func(*mClaim) bool { return m.level < 8 })
	case *command.Command_Revoke:
		return m.rollBack(op.Revoke.GetKey(), op.Revoke.GetRequestId(), func(c *mClaim) bool { return c.session == "" })
	case *command.Command_Deliver:
		return m.deliver(op.Deliver)
	case *command.Command_Poll:
		return Outcome{Code: Done}
	case *command.Command_OpenSession:
		return m.openSession(op.OpenSession)
	case *command.Command_EndSession:
		return m.endSessionCommand(op.EndSession)
	case *command.Command_Configure:
		return m.configure(op.Configure)
	case *command.Command_Raise:
		for _, c := range m.claims {
			if m.level < 8 && op.Raise.GetVersion() >= 8 && c.held && m.onTask(c) {
				c.requestID = 0
			}
		}
		m.level = max(m.level, op.Raise.GetVersion())
		m.serve() // level 6 frees the trees that only paused waiters blocked
		return Outcome{Code: Done}
	case *command.Command_Conditional:
		return m.conditional(op.Conditional)
	case *command.Command_Txn:
		return m.txn(op.Txn)
	case *command.Command_ClaimTask:
		return m.claimTask(op.ClaimTask)
	case *command.Command_FinishTask:
		return m.finishTask(op.FinishTask)
	case *command.Command_RenewTask:
		return m.renewTask(op.RenewTask)
	case *command.Command_ForgetTask:
		return m.forgetTaskCommand(op.ForgetTask)
	case *command.Command_ControlTask:
		return Outcome{} // the tests of package task take the model's place
	case *command.Command_SettleTask:
		return m.settleTask(op.SettleTask)
	}
	if o := m.accessCommand(c); o != nil {
		return *o
	}
	if o := m.limitCommand(c); o != nil {
		return *o
	}
	return m.runOperator(c)
}

func (m *model) claim(key string) *mClaim {
	for _, c := range m.claims {
		if c.key == key {
			return c
		}
	}
	return nil
}

func (m *model) session(id string) *mSession {
	for _, s := range m.sessions {
		if s.id == id {
			return s
		}
	}
	return nil
}

func (m *model) block(lock string) *mBlock {
	for _, b := range m.blocks {
		if b.lock == lock {
			return b
		}
	}
	return nil
}

func (m *model) isSpent(key string) bool {
	return slices.ContainsFunc(m.spent, func(s mSpent) bool { return s.key == key })
}

// holders returns the holders of lock in order of their grants.
func (m *model) holders(lock string) []*mClaim {
	var out []*mClaim
	for _, c := range m.claims {
		if c.lock == lock && c.held {
			out = append(out, c)
		}
	}
	slices.SortFunc(out, func(a, b *mClaim) int { return cmp.Compare(a.nth, b.nth) })
	return out
}

// waiters returns the queue of lock, head first.
func (m *model) waiters(lock string) []*mClaim {
	var out []*mClaim
	for _, c := range m.claims {
		if c.lock == lock && !c.held {
			out = append(out, c)
		}
	}
	slices.SortFunc(out, func(a, b *mClaim) int { return cmp.Compare(a.pos, b.pos) })
	return out
}

func (m *model) claimsOf(session string) []*mClaim {
	var out []*mClaim
	for _, c := range m.claims {
		if c.session == session {
			out = append(out, c)
		}
	}
	return out
}

func (m *model) locks() []string {
	var out []string
	for _, c := range m.claims {
		if !slices.Contains(out, c.lock) && !m.onTask(c) {
			out = append(out, c.lock)
		}
	}
	return out
}

func (m *model) position(c *mClaim) int { return slices.Index(m.waiters(c.lock), c) + 1 }

func (m *model) ttlAndDeadline(c *mClaim) (time.Duration, Time) {
	if s := m.session(c.session); s != nil {
		return s.ttl, s.deadline
	}
	if m.ending != nil && m.ending.id == c.session {
		return m.ending.ttl, m.ending.deadline
	}
	c = c.all()[0]
	return c.ttl, c.deadline
}

func (m *model) nextSeq() uint64 {
	m.seq++
	return m.seq
}

type mDeadline struct {
	at   Time
	seq  uint64
	fire func()
}

// earliest returns the deadline that is due first, by (deadline, seq).
func (m *model) earliest() (mDeadline, bool) {
	first, found := mDeadline{}, false
	consider := func(at Time, seq uint64, fire func()) {
		if !found || at < first.at || at == first.at && seq < first.seq {
			first, found = mDeadline{at, seq, fire}, true
		}
	}
	for _, c := range m.claims {
		switch {
		case m.claim(c.key) != c: // a set's first claim represents it
		case !c.held:
			consider(min(c.waitUntil, c.grace), c.seq, func() { m.endWait(c) })
		case c.session == "":
			consider(c.deadline, c.seq, func() { m.endClaims([]*mClaim{c}, EventExpired, nil) })
		}
	}
	for _, s := range m.sessions {
		consider(s.deadline, s.seq, func() { m.endSession(s, EventExpired) })
	}
	for _, a := range m.asks {
		consider(a.until, 0, func() { m.unask(a.lock) })
	}
	for _, b := range m.blocks {
		consider(b.until, b.seq, func() { m.unblock(b) })
	}
	for _, r := range m.rates {
		if len(r.uses) > 0 {
			consider(r.next(), r.seq, func() { m.returnPermits(r) })
		}
	}
	for _, x := range m.tasks {
		if x.timer != 0 {
			consider(x.at, x.timer, func() { m.taskTimer(x) })
		}
	}
	return first, found
}

// NextDeadline models Table.NextDeadline.
func (m *model) NextDeadline() (Time, bool) {
	d, ok := m.earliest()
	return d.at, ok
}

func (m *model) fireOne() bool {
	d, ok := m.earliest()
	if !ok || d.at > m.now {
		return false
	}
	d.fire()
	return true
}

func (m *model) endWait(c *mClaim) {
	m.drop(c)
	if m.onTask(c) {
		kind := EventTaskCancelled
		if c.waitUntil <= c.grace {
			kind = EventTaskWaitEnded
		}
		m.taskEvent(kind, c)
		m.serve(c.lock)
		return
	}
	if c.waitUntil <= c.grace {
		m.timedOut(c)
	} else {
		m.emitEach(EventCancelled, c)
	}
	m.serve(c.locks()...)
}

// timedOut emits the timeout event for c, which has been removed.
func (m *model) timedOut(c *mClaim) {
	for _, x := range c.all() {
		e := m.event(EventTimedOut, x)
		e.Holder, e.Expected, e.BlockedBy = m.holder(x.lock), m.expectedForNewcomer(x.lock, x.take), m.blockedBy(x)
		behind := slices.ContainsFunc(m.waiters(x.lock), func(w *mClaim) bool { return !x.rank.before(w.rank) })
		e.Available = e.BlockedBy == nil && !behind && m.eligible(x.lock, x.mode, x.slots, x.take)
	}
}

func (m *model) unblock(b *mBlock) {
	m.blocks = slices.DeleteFunc(m.blocks, func(x *mBlock) bool { return x == b })
	m.serve(b.lock)
}
