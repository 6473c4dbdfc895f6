package locktable

import (
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// HolderInfo tells about one hold. There is no key in it.
type HolderInfo struct {
	Owner, Metadata string
	Mode            Mode
	Slots           uint32
	Permits         Permits
	Token           uint64
	Since, Deadline Time
	TTL             time.Duration
	Set             int // how many locks the hold is on, if it is that of a set
}

// WaiterInfo tells about one place in a queue. There is no key in it.
type WaiterInfo struct {
	Owner, Metadata string
	Mode            Mode
	Permits         Permits
	Position        int
	Since           Time
	WaitUntil       Time // Never: as long as the client is there
	Set             int  // on how many locks it waits, if it is the place of a set
	Enough          int  // how many of these it wants, if it is the place of a pool
	// How long it may take yet, from how long the lock was held before; 0: not known.
	Expected time.Duration
}

// LockInfo tells about one lock.
type LockInfo struct {
	Name                   string
	Slots                  uint32        // of a semaphore: how many permits there are
	Per                    time.Duration // after how long they come back, or 0: with their hold
	Taken                  uint64        // how many are taken
	Limited                bool          // its slots are those of a limit
	BlockedUntil           Time          // 0: not blocked by a delay
	Holders                []HolderInfo
	Waiters                []WaiterInfo
	NumHolders, NumWaiters int
	// What the holders are asked, or nil.
	Ask *AskInfo
	// How long one who joins the queue now may wait, from how long the lock was held before; 0: not known.
	Expected time.Duration
}

// KeyInfo tells the owner of a session about one of its keys. Of a set, Lock, Mode and Slots are those of the first lock, and
// Position is the worst one.
type KeyInfo struct {
	Lock            string
	Names           []string // of a set: its locks, in order
	Enough          int      // how many of these it wants, if it is the place of a pool
	Held            bool
	Token           uint64
	Mode            Mode
	Slots           uint32
	Permits         Permits
	Since, Deadline Time
	TTL             time.Duration
	Position        int
	RequestID       uint64
	// The key stands for a claim on the task Lock, or a place among those who wait for it.
	Task bool
	// Of a place: how long it may take yet; 0: not known. Of a hold: what its lock's holders are asked, or nil.
	Expected time.Duration
	Ask      *AskInfo
}

// SessionInfo tells the owner of a session about it.
type SessionInfo struct {
	Private          bool
	TTL              time.Duration
	Deadline, Opened Time
	Owner, Metadata  string
	Keys             []KeyInfo // the oldest, up to the limit that was asked for
	NumKeys          int
}

// Stats counts what is in the table.
type Stats struct {
	// Locks that are known: held, waited for or blocked by a delay.
	Locks int
	// Held locks, and the holds on them (shared and counted holds are several).
	Held, Holders int
	Waiters       int
	// Records of tasks, the tasks that run, and who waits for a task.
	Tasks, Running, TaskWaiters int
	// Shared sessions.
	Sessions int
	Spent    int
	// Past holds that are remembered.
	History   int
	LastToken uint64
}

// Stats returns the present counts. It takes constant time.
func (t *Table) Stats() Stats {
	plain, manual := t.grants.LockCounts(), t.grants.ManualCounts()
	return Stats{
		Locks: t.grants.NumLocks(), Held: plain.Held, Holders: plain.Holders, Waiters: plain.Waiters,
		Tasks: t.tasks.Len(), Running: manual.Holders, TaskWaiters: manual.Waiters,
		Sessions: t.grants.NumSessions(), Spent: t.spent.n, History: t.past.n, LastToken: t.grants.LastToken(),
	}
}

// Lock describes the lock of that name, with at most limit holders and limit waiters, or returns false if nobody knows it.
func (t *Table) Lock(name string, limit int) (LockInfo, bool) {
	l := t.grants.Lock(name)
	if l == nil {
		return LockInfo{}, false
	}
	return t.lockInfo(l, limit), true
}

// Locks describes up to limit locks whose names begin with prefix and come after the name after, in the byte order of
// names, each with at most perLock holders and waiters.
func (t *Table) Locks(prefix, after string, limit, perLock int) []LockInfo {
	var out []LockInfo
	t.grants.Locks(max(prefix, after), func(name string, l *grant.Lock) bool {
		if len(out) >= limit || !strings.HasPrefix(name, prefix) {
			return false
		}
		if name > after {
			out = append(out, t.lockInfo(l, perLock))
		}
		return true
	})
	return out
}

// Owners calls f with the owner of each holder and each waiting client of a lock, as LockInfo tells them, but of at most limit each, until f
// returns false. It returns how many there were.
func (t *Table) Owners(name string, limit int, f func(owner string) bool) (n int) {
	l := t.grants.Lock(name)
	if l == nil {
		return 0
	}
	for _, first := range []*grant.Claim{l.Holders().First(), l.Waiters().First()} {
		for c, i := first, 0; c != nil && i < limit; c, i = c.Next(), i+1 {
			if n++; !f(t.displayOwner(c)) {
				return n
			}
		}
	}
	return n
}

// Newest returns the greatest token of the holds on the lock of that name that last beyond now, or 0 if there is none.
func (t *Table) Newest(name string, now Time) (token uint64) {
	l := t.grants.Lock(name)
	if l == nil {
		return 0
	}
	for c := l.Holders().First(); c != nil; c = c.Next() {
		if _, deadline := c.Lease(); deadline > now {
			token = max(token, c.Token())
		}
	}
	return token
}

func (t *Table) lockInfo(l *grant.Lock, limit int) LockInfo {
	i := LockInfo{
		Name: l.Name(), Slots: l.Slots(), Per: l.Per(), Taken: l.Taken(), Limited: l.Limited(), BlockedUntil: l.BlockedUntil(), NumHolders: l.Holders().Len(), NumWaiters: l.Waiters().Len(),
		Ask: t.askOf(l), Expected: t.expected(l.Name(), 1),
	}
	for c := l.Holders().First(); c != nil && len(i.Holders) < limit; c = c.Next() {
		i.Holders = append(i.Holders, t.holderInfo(c))
	}
	for c := l.Waiters().First(); c != nil && len(i.Waiters) < limit; c = c.Next() {
		w := t.waiterInfo(c, len(i.Waiters)+1)
		w.Expected = t.expectedWait(l, w.Position, c.Take())
		i.Waiters = append(i.Waiters, w)
	}
	return i
}

func (t *Table) holderInfo(c *grant.Claim) HolderInfo {
	h := HolderInfo{
		Owner: t.displayOwner(c), Metadata: c.Metadata(), Mode: Mode(c.Mode()), Slots: c.Lock().Slots(), Token: c.Token(), Since: c.Since(),
		Set: c.SetSize(), Permits: permitsOf(c),
	}
	h.TTL, h.Deadline = c.Lease()
	return h
}

func (t *Table) waiterInfo(c *grant.Claim, position int) WaiterInfo {
	return WaiterInfo{
		Owner: t.displayOwner(c), Metadata: c.Metadata(), Mode: Mode(c.Mode()), Position: position, Since: c.Since(), WaitUntil: c.WaitUntil(),
		Set: c.SetSize(), Enough: c.Enough(), Permits: permitsOf(c),
	}
}

// Key describes what a key stands for, or returns false if it stands for nothing.
func (t *Table) Key(k Key) (KeyInfo, bool) {
	c := t.grants.Find(k)
	if c == nil {
		return KeyInfo{}, false
	}
	return t.keyInfo(c), true
}

func (t *Table) keyInfo(c *grant.Claim) KeyInfo {
	i := KeyInfo{Lock: c.Lock().Name(), Held: !c.Waiting(), Token: c.Token(), Mode: Mode(c.Mode()), Slots: c.Lock().Slots(), Since: c.Since()}
	i.Permits = permitsInOutcome(c)
	if c.SetSize() > 0 {
		i.Names, i.Enough = lockNames(c), c.Enough()
	}
	i.RequestID, i.Task = c.RequestID(), c.Lock().Manual()
	i.TTL, i.Deadline = c.Lease()
	if c.Waiting() {
		i.Deadline, i.Position = c.WaitUntil(), t.position(c)
		i.Expected = t.expectedForWaiter(c, i.Position)
	} else {
		i.Ask = t.askOfHold(c)
	}
	return i
}

// Session describes the session with that id, shared or private (then the id is the key), with up to limit of its keys, or
// returns false.
func (t *Table) Session(id Key, limit int) (SessionInfo, bool) {
	if s := t.grants.Session(string(id[:])); s != nil {
		n := s.Attrs()
		i := SessionInfo{
			TTL: s.TTL(), Deadline: s.Deadline(), Opened: stateOf(s).opened, Owner: n.Owner, Metadata: n.Metadata, NumKeys: s.Keys(),
		}
		for c := s.First(); c != nil && len(i.Keys) < limit; c = c.NextInSession() {
			if c.Primary() == c {
				i.Keys = append(i.Keys, t.keyInfo(c))
			}
		}
		return i, true
	}
	c := t.grants.Find(id)
	if c == nil || c.Session() != nil {
		return SessionInfo{}, false
	}
	return SessionInfo{
		Private: true, TTL: c.TTL(), Deadline: c.Due(), Opened: c.Since(), Owner: c.Owner(), Metadata: c.Metadata(),
		Keys: []KeyInfo{t.keyInfo(c)}, NumKeys: 1,
	}, true
}
