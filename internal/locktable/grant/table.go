package grant

import (
	"math"

	"github.com/tidwall/btree"
)

// Table is who holds what, until when, and who is next. Its user serialises all calls.
type Table struct {
	now       Time
	lastToken uint64
	lastSeq   uint64
	locks     btree.Map[string, *Lock] // those that are not manual
	sessions  btree.Map[string, *Session]
	observer  Observer
	numbered  bool // the permits of semaphores have numbers

	// Derived from the above.
	keys          keyIndex
	timers        timers
	plain, manual Counts
	nameBytes     uint64
	uses          int             // moments of all rates
	gaps          map[*Lock]*gaps // of few queues

	pending []*Lock // whose queues are to be looked at
}

// New returns an empty table.
func New(o Observer) *Table { return &Table{observer: o} }

// MaxNumbered is how many permits a hold may take at most to be told their numbers.
const MaxNumbered = 1000

// EnableNumbering gives numbers to the permits that are taken from now on.
func (t *Table) EnableNumbering() { t.numbered = true }

// Counts counts claims, those of a set one by one.
type Counts struct {
	Held             int // locks that somebody holds
	Holders, Waiters int
}

// Observer is told what happens, at the moment itself: what it reads of the table is as it stands between this step and the
// next one. It changes nothing in the table, unless a method says so.
type Observer interface {
	// Changing comes before l or one of its claims changes, ChangingSession before s itself does.
	Changing(l *Lock)
	ChangingSession(s *Session)
	// Granted: c holds its lock from now on.
	Granted(c *Claim)
	// Ended: the hold c is no longer among the holders of its lock. Left: the same of a place in a queue.
	Ended(c *Claim, h EndReason, spent bool)
	Left(c *Claim, h EndReason)
	// Forgotten: the key of c stands for nothing any more. If it is spent, it must never stand for anything again.
	Forgotten(c *Claim, h EndReason, spent bool)
	// Reshape: settle leaves c, which had places for a pool, with the locks that it gets, and in no queue.
	Reshape(c *Claim, settle func())
	// SessionEnds comes before the ends of its claims, SessionEnded after them and before anything is granted.
	SessionEnds(s *Session, h EndReason)
	SessionEnded(s *Session)
	// Serve: the manual lock l may be free, or its queue shorter. The observer may Give it, and Take claims on it.
	Serve(l *Lock)
	// Fire: the alarm a, which is no longer armed, is due. The observer may do anything that a command may.
	Fire(a Alarm)
}

// Now returns the time of the table.
func (t *Table) Now() Time { return t.now }

// LastToken returns the newest token.
func (t *Table) LastToken() uint64 { return t.lastToken }

// LastSeq returns the newest number of a claim, a session, a delay or an alarm.
func (t *Table) LastSeq() uint64 { return t.lastSeq }

// Plain counts the claims on all locks that are not manual, and Manual those on manual ones.
func (t *Table) LockCounts() Counts { return t.plain }

// Manual is described with Plain.
func (t *Table) ManualCounts() Counts { return t.manual }

// Claims returns the number of all claims.
func (t *Table) Claims() int {
	return t.plain.Holders + t.plain.Waiters + t.manual.Holders + t.manual.Waiters
}

// NameBytes returns how long the names of all locks are that are not manual, and what is remembered of rates.
func (t *Table) NameBytes() uint64 { return t.nameBytes + uint64(t.uses)*useBytes }

// Lock returns the lock of that name, or nil if nobody holds it or waits for it and no delay blocks it.
func (t *Table) Lock(name string) *Lock {
	l, _ := t.locks.Get(name)
	return l
}

// NumLocks returns the number of locks.
func (t *Table) NumLocks() int { return t.locks.Len() }

// Locks calls f for each lock from that name on, in the order of names, until f returns false.
func (t *Table) Locks(from string, f func(name string, l *Lock) bool) {
	t.locks.Ascend(from, f)
}

// CopyLocks returns all locks as they are filed now. It takes constant time.
func (t *Table) CopyLocks() *btree.Map[string, *Lock] { return t.locks.Copy() }

// Session returns the shared session with that id, or nil.
func (t *Table) Session(id string) *Session {
	s, _ := t.sessions.Get(id)
	return s
}

// Sessions calls f for each shared session, in the order of ids, until f returns false.
func (t *Table) Sessions(f func(s *Session) bool) {
	t.sessions.Scan(func(_ string, s *Session) bool { return f(s) })
}

// NumSessions returns the number of shared sessions.
func (t *Table) NumSessions() int { return t.sessions.Len() }

// CopySessions returns all sessions as they are filed now. It takes constant time.
func (t *Table) CopySessions() *btree.Map[string, *Session] { return t.sessions.Copy() }

// Find returns what the key stands for, of a set its primary claim, or nil.
func (t *Table) Find(k Key) *Claim { return t.keys.get(k) }

// Advance moves the time on, never back.
func (t *Table) Advance(now Time) { t.now = max(t.now, now) }

// SkipTokens makes the next token greater than last, which no token has reached yet.
func (t *Table) SkipTokens(last uint64) { t.lastToken = max(t.lastToken, last) }

func (t *Table) nextToken() uint64 {
	t.lastToken++
	return t.lastToken
}

// NextSeq returns a number that nothing has yet, for the user's alarms.
func (t *Table) NextSeq() uint64 {
	t.lastSeq++
	return t.lastSeq
}

// Expire ends everything that is due, in the order of deadlines, and of those that are equal in the order of TieBreak.
func (t *Table) Expire() {
	for x := t.timers.pop(t.now); x != nil; x = t.timers.pop(t.now) {
		switch x := x.(type) {
		case *Claim:
			t.expireClaim(x)
		case *Session:
			t.EndSession(x, Expired)
		case *lockDelay:
			t.endDelay(x)
		case *rate:
			t.observer.Changing(x.lock)
			t.expireUses(x, t.now.Add(-x.per))
			t.serveQueue(x.lock)
		default:
			t.observer.Fire(x)
		}
	}
}

// expireClaim ends a private hold, or a place whose wait or grace is over. Of two that end together, the wait counts.
func (t *Table) expireClaim(c *Claim) {
	h := Expired
	if c.Waiting() {
		if h = Cancelled; c.extra.until <= c.deadline {
			h = TimedOut
		}
	}
	t.Remove(c, h, !c.Waiting())
}

// Arm makes a ring at a.Due(), also when that has changed.
func (t *Table) Arm(a Alarm) { t.timers.arm(a, t.now) }

// Disarm keeps a from ringing.
func (t *Table) Disarm(a Alarm) { t.timers.disarm(a) }

// NextDeadline returns the time of the earliest deadline, and false if nothing can expire.
func (t *Table) NextDeadline() (Time, bool) { return t.timers.next(math.MaxInt) }

// NextCheck returns a time before which nothing expires, and false if nothing can. It puts up to most deadlines that have moved
// in order; if there are more, the time may be too early.
func (t *Table) NextCheck(limit int) (Time, bool) { return t.timers.next(limit) }
