package simulation

import (
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// The kinds of requests in a history.
const (
	opAcquire = iota
	opRenew
	opRelease
	opHandOver
	opFinish
)

// attempt is one request with a lock key, and its response.
type attempt struct {
	op              int
	copied          bool // a delayed copy of an earlier request
	sent, responded time.Time
	wait            time.Duration // of an acquire; negative means forever
	left            bool          // the client hung up
	process         *process
	response
	ttl    int64  // of a renewal; unique
	number uint64 // sequence number in the session
}

// keyUse is everything that clients know about one lock key and one lock.
type keyUse struct {
	lock         string
	key          string
	session      *session // nil for a private session
	mode         command.Mode
	slots        uint32
	first        time.Time // when the first request was sent
	others       []*keyUse // the other locks of a multi-lock; set only on its first lock
	ofSet        bool
	task         *taskUse // nil for a lock
	longPolls    bool     // its client long polls
	hasHeadStart bool

	mu       sync.Mutex // guards all below
	attempts []*attempt
	token    uint64    // the acknowledged fencing token, or 0
	ack      time.Time // when the grant was first acknowledged
	sent     time.Time // when the request that last extended the lease was sent
	// the client treats the lease as valid until then, or until it sends a release
	until    time.Time
	released time.Time // when the first release was sent
	gone     time.Time // when the release was acknowledged
	broken   time.Time // when an operator broke the lease; filled in from the log before the checks
	used     time.Time // when the last request was sent or completed
	usedAt   locktable.Time
	// The shortest TTL of the renewals whose outcome is unknown, or 0. They can take effect at any time.
	doubtfulTTL time.Duration
	renewed     bool // a renewal has been sent
}

// session is a shared session that a client has opened.
type session struct {
	id string

	mu    sync.Mutex // guards all below
	until time.Time  // the client treats the session as valid until then
	ended time.Time  // when the client first asked to end it
	done  bool       // its end was acknowledged
}

// read is the result of a linearizable read of a lock.
type read struct {
	lock       string
	begin, end time.Time
	through    string         // the node's name
	now        locktable.Time // cluster time of the read
	holders    []uint64       // fencing tokens of unexpired leases
	expiring   []uint64       // fencing tokens of leases past their deadline
	waiters    []string       // lock keys in queue order
}

// history is everything that the clients of a run have observed.
type history struct {
	mu        sync.Mutex // guards all below
	keyUses   []*keyUse
	reads     []*read
	sightings []*taskSighting
	settled   []string // tasks that an operator has settled, named as by taskLock
}

func (h *history) begin(c *keyUse) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.keyUses = append(h.keyUses, c)
}

func (h *history) saw(r *read) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads = append(h.reads, r)
}

// rho is the clock drift that clients allow for, in percent.
const rho = 1

// validity returns how long a client may rely on a lease with the TTL d.
func validity(d time.Duration) time.Duration { return d*100/(100+rho) - time.Microsecond }

// note records a completed attempt, and updates the period in which the lease counts as valid.
func (c *keyUse) note(w *world, a *attempt) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.attempts = append(c.attempts, a)
	c.used, c.usedAt = a.responded, w.oracle.now()
	if a.err != nil {
		if ttl := time.Duration(a.ttl); a.op == opRenew && !a.hadNoEffect() && (c.doubtfulTTL == 0 || ttl < c.doubtfulTTL) {
			c.doubtfulTTL = ttl
		}
		return
	}
	held := c.token != 0 && c.ack.Before(a.sent) && a.responded.Before(c.until) && c.released.IsZero() &&
		(a.out.Code != locktable.Broken || !w.oracle.wasBroken(c))
	switch {
	case a.op == opAcquire && a.out.Code == locktable.Granted, a.op == opRenew && a.out.Code == locktable.Renewed:
		c.granted(w, a)
	case held && a.op == opAcquire && a.out.Code != locktable.Cancelled, held && a.op == opRenew:
		if c.session == nil || a.responded.Before(c.session.end()) {
			w.violated("S5", "%s with token %d of %s got code %d at %v, %v before the end of its lease",
				c.key, c.token, c.lock, a.out.Code, a.responded.Sub(w.started), c.until.Sub(a.responded))
		}
	case a.op == opRelease && c.gone.IsZero(),
		a.op == opHandOver && a.out.Code == locktable.Released && c.gone.IsZero(),
		a.op == opFinish && a.out.Code == locktable.Finished && c.gone.IsZero():
		c.gone = a.responded
	}
}

// renewing records that a renewal is about to be sent. With a shorter TTL, it ends the lease sooner.
func (c *keyUse) renewing(a *attempt) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renewed = true
	if until := a.sent.Add(validity(time.Duration(a.ttl))); until.Before(c.until) {
		c.until = until
	}
}

// granted records an acknowledged grant or renewal.
func (c *keyUse) granted(w *world, a *attempt) {
	if c.token != 0 && a.out.Token != c.token && a.out.Token != 0 {
		w.violated("S10", "%s of %s got token %d and then %d", c.key, c.lock, c.token, a.out.Token)
	}
	if c.token == 0 {
		if c.token = a.out.Token; a.op != opAcquire {
			return // a renewal of a grant that was never acknowledged
		}
		c.ack = a.responded
	}
	// The response to a delayed acquire may predate a renewal that has shortened the lease.
	if !c.released.IsZero() || c.ack.IsZero() || (a.op == opAcquire && c.renewed) {
		return
	}
	left := a.out.Deadline.Sub(a.out.Now)
	if c.doubtfulTTL != 0 {
		left = min(left, c.doubtfulTTL)
	}
	if until := a.sent.Add(validity(left)); until.After(c.until) {
		if c.until.Before(a.responded) && !c.until.IsZero() {
			// The lease had lapsed for the client. The checks need one contiguous period, so the
			// earlier one is dropped.
			c.ack = a.responded
		}
		c.sent, c.until = a.sent, until
	}
}

func (s *session) end() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ended.IsZero() && s.ended.Before(s.until) {
		return s.ended
	}
	return s.until
}

// all returns c and, for a multi-lock, its other locks.
func (c *keyUse) all() []*keyUse { return append([]*keyUse{c}, c.others...) }

// leaving records that a release is about to be sent, which ends the lease for the client.
func (c *keyUse) leaving(at time.Time) {
	for _, m := range c.all() {
		m.leave(at)
	}
}

func (c *keyUse) leave(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.released.IsZero() {
		c.released = at
	}
	if c.until.After(at) {
		c.until = at
	}
}

// isValid reports whether the client treats its lease as valid at the given time.
func (c *keyUse) isValid(at time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.token != 0 && at.Before(c.until)
}

// ends returns when the lease ended for the client: at its own deadline or its session's, or when
// an operator broke it.
func (c *keyUse) ends() time.Time {
	end := c.until
	if c.session != nil {
		if e := c.session.end(); e.Before(end) {
			end = e
		}
	}
	if !c.broken.IsZero() && c.broken.Before(end) {
		end = c.broken
	}
	return end
}

// touch records that a request with the lock key is being sent.
func (c *keyUse) touch(w *world) {
	for _, m := range c.all() {
		m.mu.Lock()
		m.used, m.usedAt = time.Now(), w.oracle.now()
		m.mu.Unlock()
	}
}
