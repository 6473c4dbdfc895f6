package simulation

import (
	"slices"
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
	patience        time.Duration // of an acquire: how long after it was sent the client hangs up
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
	hasNewKey    bool     // the client learns its lock key only from the response
	hasHeadStart bool

	mu       sync.Mutex // guards all below
	attempts []*attempt
	token    uint64    // the acknowledged fencing token, or 0
	ack      time.Time // when the grant was first acknowledged
	// The periods in which the client treated the lease as valid, in order. A new one starts if a
	// response revives a lease that had lapsed for the client. One whose response came late is empty.
	periods  []period
	released time.Time // when the first release was sent
	gone     time.Time // when the release was acknowledged
	broken   time.Time // when an operator ended the lease at once; filled in from the log before the checks
	used     time.Time // when the last request was sent or completed
	usedAt   locktable.Time
	// The shortest TTL of the renewals whose outcome is unknown, or 0. They can take effect at any time.
	doubtfulTTL time.Duration
	renewed     bool // a renewal has been sent
	extended    bool // a renewal has been acknowledged
}

// period is a span of time that includes its start, but not its end.
type period struct{ from, until time.Time }

func (p period) contains(at time.Time) bool { return !at.Before(p.from) && at.Before(p.until) }

func (p period) overlaps(o period) bool { return p.from.Before(o.until) && o.from.Before(p.until) }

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

// note records a completed attempt.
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

	c.checkStillHeld(w, a)
	switch {
	case a.confirmsLease():
		c.granted(w, a)
	case a.endsLease() && c.gone.IsZero():
		c.gone = a.responded
	}
}

// confirmsLease reports whether the response says that the lock key has a lease.
func (a *attempt) confirmsLease() bool {
	return a.op == opAcquire && a.out.Code == locktable.Granted || a.op == opRenew && a.out.Code == locktable.Renewed
}

// endsLease reports whether the lock key has no lease after the response.
func (a *attempt) endsLease() bool {
	return a.op == opRelease ||
		a.op == opHandOver && a.out.Code == locktable.Released ||
		a.op == opFinish && a.out.Code == locktable.Finished
}

// checkStillHeld checks S5 and S6: an acquire or a renewal that is sent and answered while the
// client treats the lease as valid finds that lease. c.mu is held.
func (c *keyUse) checkStillHeld(w *world, a *attempt) {
	isValid := c.token != 0 && c.ack.Before(a.sent) && a.responded.Before(c.until()) && c.released.IsZero()
	switch {
	case !isValid, c.session != nil && !a.responded.Before(c.session.end()):
		return
	case a.op != opAcquire && a.op != opRenew:
		return
	case a.op == opAcquire && a.out.Code == locktable.Cancelled: // another copy has taken over its wait
		return
	case saysBroken(a.out.Code) && w.oracle.wasBroken(c):
		return
	case c.task != nil && a.op == opAcquire && a.out.Code == locktable.KeySpent && w.oracle.wasBroken(c):
		return // a late copy of a claim that an operator has ended; checkStoppedLease covers the time of that end
	}

	guarantee := noEarlyExpiry(c.extended)
	w.judged(guarantee, "requests of a holder")
	if !a.confirmsLease() {
		w.violated(guarantee, "%s with token %d of %s got code %d at %v, %v before the end of its lease",
			c.key, c.token, c.lock, a.out.Code, a.responded.Sub(w.started), c.until().Sub(a.responded))
	}
}

// noEarlyExpiry returns the guarantee that a lease lasts for its TTL.
func noEarlyExpiry(wasRenewed bool) string {
	if wasRenewed {
		return "S6"
	}
	return "S5"
}

// renewing records that a renewal is about to be sent. With a shorter TTL, it ends the lease sooner.
func (c *keyUse) renewing(a *attempt) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renewed = true
	c.shorten(a.sent.Add(validity(time.Duration(a.ttl))))
}

// granted records an acknowledged grant or renewal. c.mu is held.
func (c *keyUse) granted(w *world, a *attempt) {
	if c.token == 0 {
		c.token = a.out.Token
		if a.op == opAcquire {
			c.ack = a.responded
		}
	} else if a.out.Token != 0 {
		if a.op == opAcquire {
			w.judged("S10", "repeated grants")
		}
		if a.out.Token != c.token {
			w.violated("S10", "%s of %s got token %d and then %d", c.key, c.lock, c.token, a.out.Token)
		}
	}

	// The response to a delayed acquire may predate a renewal that has shortened the lease.
	isOutdated := a.op == opAcquire && c.renewed
	if c.ack.IsZero() || !c.released.IsZero() || isOutdated {
		return
	}
	left := a.out.Deadline.Sub(a.out.Now)
	if c.doubtfulTTL != 0 {
		left = min(left, c.doubtfulTTL)
	}
	c.extend(period{from: a.responded, until: a.sent.Add(validity(left))})
	c.extended = c.extended || a.op == opRenew
}

// until returns the end of the latest period, or zero. c.mu is held, or the clients have ended.
func (c *keyUse) until() time.Time {
	if len(c.periods) == 0 {
		return time.Time{}
	}
	return c.periods[len(c.periods)-1].until
}

// extend makes the lease valid in p too. c.mu is held.
func (c *keyUse) extend(p period) {
	switch {
	case !p.until.After(c.until()):
	case c.until().Before(p.from):
		c.periods = append(c.periods, p)
	default:
		c.periods[len(c.periods)-1].until = p.until
	}
}

// shorten ends the latest period at the given time at the latest. c.mu is held.
func (c *keyUse) shorten(until time.Time) {
	if until.Before(c.until()) {
		c.periods[len(c.periods)-1].until = until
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
	c.shorten(at)
}

// isValid reports whether the client treats its lease as valid at the given time.
func (c *keyUse) isValid(at time.Time) bool { return at.Before(c.validUntil()) }

// validUntil is like until, for a caller that does not hold c.mu.
func (c *keyUse) validUntil() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.until()
}

// ends returns when the lease ended for the client: at its own deadline or its session's, or when
// an operator ended it at once.
func (c *keyUse) ends() time.Time {
	end := c.until()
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

// validPeriods returns the periods in which the client relied on its lease, up to ends. None is empty.
func (c *keyUse) validPeriods() (periods []period) {
	end := c.ends()
	for _, p := range c.periods {
		if end.Before(p.until) {
			p.until = end
		}
		if p.from.Before(p.until) {
			periods = append(periods, p)
		}
	}
	return periods
}

// wasValidIn reports whether any of the valid periods satisfies f.
func (c *keyUse) wasValidIn(f func(period) bool) bool {
	return slices.ContainsFunc(c.validPeriods(), f)
}

// touch records that a request with the lock key is being sent.
func (c *keyUse) touch(w *world) {
	for _, m := range c.all() {
		m.mu.Lock()
		m.used, m.usedAt = time.Now(), w.oracle.now()
		m.mu.Unlock()
	}
}
