package locktable

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// How the judge looks at sets and deadlocks: from the history alone.

// jKey is one lock of a key.
type jKey struct {
	key  Key
	lock string
}

// queued inserts a new waiter into its queue, and returns its rank.
func (j *judge) queued(e Event) (rank Time) {
	q, at := j.queues[e.Lock], len(j.queues[e.Lock])
	if rank = j.now - Time(e.HeadStart); j.level < 5 {
		rank = math.MinInt64
	}
	if i := slices.IndexFunc(q, func(k Key) bool { return j.place[jKey{k, e.Lock}].rank > rank }); i >= 0 {
		at = i
	}
	session := j.sessionOf[e.Key]
	for i, k := range q {
		p := j.place[jKey{k, e.Lock}]
		if e.Waited > 0 && p.since > j.now-3*Time(e.Waited) && p.set == 0 && p.weight < 2 {
			at, rank = i, p.rank
			break
		}
		if j.level >= 2 && session != "" && p.session == session && p.mode == e.Mode && e.Slots == 0 && e.Set == 0 && p.enough == 0 {
			at, rank = i+1, p.rank
		}
	}
	j.queues[e.Lock] = slices.Insert(slices.Clone(q), at, e.Key)
	return rank
}

// mayOvertake reports whether the key of e has a head start that puts it before all waiters.
func (j *judge) mayOvertake(e Event, cmds []*command.Command) bool {
	head := j.place[jKey{j.queues[e.Lock][0], e.Lock}]
	return slices.ContainsFunc(cmds, func(c *command.Command) bool {
		return c.GetAcquire().GetKey() == e.Key.Reveal() && j.now-Time(c.GetAcquire().GetHeadStart()) < head.rank
	})
}

// holdOf returns one of the holds of a key, or nil.
func (j *judge) holdOf(k Key) *jHold {
	for x, h := range j.live {
		if x.key == k {
			return h
		}
	}
	return nil
}

// renewHolds notes the new deadline of all holds of a key.
func (j *judge) renewHolds(k Key, deadline Time) {
	for x, h := range j.live {
		if x.key == k {
			h.deadline = deadline
		}
	}
}

// allOrNothing checks that a set holds all its locks with one token, or waits for all of them, and that no other key is on two.
func (j *judge) allOrNothing() error {
	type state struct {
		held, waits, set int
		token            uint64
	}
	keys := map[Key]*state{}
	of := func(k Key, set int, token uint64) (*state, error) {
		s := keys[k]
		if s == nil {
			s = &state{set: set, token: token}
			keys[k] = s
		}
		if s.set != set || s.token != token {
			return nil, fmt.Errorf("the locks of a set differ: %d and %d names, tokens %d and %d", s.set, set, s.token, token)
		}
		return s, nil
	}
	for x, h := range j.live {
		s, err := of(x.key, h.set, h.token)
		if err != nil {
			return err
		}
		s.held++
	}
	for x, p := range j.place {
		s, err := of(x.key, p.set, 0)
		if err != nil {
			return err
		}
		s.waits++
	}
	for _, s := range keys {
		if s.held*s.waits != 0 || s.held+s.waits != max(1, s.set) {
			return fmt.Errorf("a set of %d locks holds %d and waits for %d", s.set, s.held, s.waits)
		}
	}
	return nil
}

// jClaim is a hold or place in what the judge plays on.
type jClaim struct {
	key    Key
	who    string
	lock   string
	mode   Mode
	slots  uint32
	take   uint32
	set    int
	shared bool // in a shared session
	held   bool
	enough int // of a place for a pool
}

// onLocks returns all holds of locks, and the places in the order of their queues.
func (j *judge) onLocks() []*jClaim {
	var out []*jClaim
	who := func(session string, k Key) string {
		if session == "" {
			return k.Reveal()
		}
		return session
	}
	for x, h := range j.live {
		if strings.HasPrefix(x.lock, jTaskMark) {
			continue
		}
		out = append(out, &jClaim{x.key, who(h.session, x.key), x.lock, h.mode, h.slots, h.permits.Take, h.set, h.session != "", true, 0})
	}
	for _, lock := range slices.Sorted(maps.Keys(j.queues)) {
		if strings.HasPrefix(lock, jTaskMark) {
			continue
		}
		for _, k := range j.queues[lock] {
			p := j.place[jKey{k, lock}]
			out = append(out, &jClaim{k, who(p.session, k), lock, p.mode, p.slots, p.take, p.set, p.session != "", false, p.enough})
		}
	}
	return out
}

// leftOver lets everybody go who waits for nothing, and grants what falls free, until nothing moves, and returns what is left.
func leftOver(cs []*jClaim) []*jClaim {
	for moved := true; moved; {
		moved = false
		waits := map[string]bool{}
		for _, c := range cs {
			waits[c.who] = waits[c.who] || !c.held
		}
		n := len(cs)
		cs = slices.DeleteFunc(cs, func(c *jClaim) bool { return !waits[c.who] })
		moved = len(cs) < n
		for _, c := range cs {
			if c.held || !canHave(cs, c) {
				continue
			}
			moved = true
			if c.enough > 0 { // whichever locks it gets
				cs = slices.DeleteFunc(cs, func(x *jClaim) bool { return x.key == c.key })
				break
			}
			give(cs, c)
		}
	}
	return cs
}

// canHave tells whether c, on all its locks or on enough of them, is the first who waits and conflicts with no holder.
func canHave(cs []*jClaim, c *jClaim) bool {
	yes, no := 0, 0
	for _, x := range cs {
		if x.key != c.key || x.held {
			continue
		}
		if canHaveOne(cs, x) {
			yes++
		} else {
			no++
		}
	}
	return no == 0 || c.enough > 0 && yes >= c.enough
}

func canHaveOne(cs []*jClaim, x *jClaim) bool {
	taken, before := uint32(0), false
	for _, y := range cs {
		switch {
		case y.lock != x.lock:
		case y == x:
			before = true
		case !y.held:
			if !before {
				return false
			}
		case x.slots == 0 && (x.mode == Exclusive || y.mode == Exclusive):
			return false
		default:
			taken += y.take
		}
	}
	return x.slots == 0 || taken+x.take <= x.slots
}

// give makes c a holder on all its locks, and with it the places of its session there in the same mode.
func give(cs []*jClaim, c *jClaim) {
	for _, x := range cs {
		if x.key == c.key {
			x.held = true
			for _, y := range cs {
				if y.lock == x.lock && y.shared && y.who == x.who && y.mode == x.mode && y.slots == 0 && y.set == 0 {
					y.held = true
				}
			}
		}
	}
}

// progress checks that nobody waits for ever.
func (j *judge) progress() error {
	if j.level < 2 || j.late || !j.mayWaitForEver() || j.isLoose() {
		return nil
	}
	if left := leftOver(j.onLocks()); len(left) > 0 {
		return fmt.Errorf("%d claims wait for each other, one of them on %q", len(left), left[0].lock)
	}
	return nil
}

// mayWaitForEver is false if no shared session waits and has anything else: then nobody does.
func (j *judge) mayWaitForEver() bool {
	for _, p := range j.place {
		if p.session == "" {
			continue
		}
		n := 0
		for _, q := range j.place {
			if q.session == p.session {
				n++
			}
		}
		for _, h := range j.live {
			if h.session == p.session {
				n++
			}
		}
		if n > 1 {
			return true
		}
	}
	return false
}

// refused checks that a session that was refused would have waited for ever.
func (j *judge) refused(a *command.Acquire, o Outcome) error {
	j.deadlocks++
	if o.Cycle == nil || len(o.Cycle.Waits) == 0 {
		if a.GetRequest() > 0 {
			return nil // an old answer
		}
		return fmt.Errorf("a deadlock without a cycle")
	}
	key, _ := ParseKey(a.GetKey())
	cs := j.onLocks()
	members := a.GetSet()
	if members == nil {
		members = []*command.SetMember{{Name: a.GetName(), Mode: a.GetMode(), Slots: a.GetSlots(), Take: a.GetTake()}}
	}
	for _, m := range members {
		if slices.ContainsFunc(cs, func(c *jClaim) bool {
			return a.GetSet() != nil && a.GetEnough() == 0 && c.lock == m.GetName() && c.who == a.GetSession()
		}) {
			return nil // a set that names a lock of its own session
		}
		cs = append(cs, &jClaim{
			key: key, who: a.GetSession(), lock: m.GetName(), mode: m.GetMode(), slots: j.slotsOf(m.GetName(), m.GetSlots()), take: mTake(m.GetTake()), set: len(a.GetSet()), shared: true,
			enough: int(a.GetEnough()),
		})
	}
	if !slices.ContainsFunc(leftOver(cs), func(c *jClaim) bool { return c.who == a.GetSession() }) {
		return fmt.Errorf("a deadlock that is none")
	}
	return nil
}

// slotsOf returns how many permits a lock has by what its users were told, or else what somebody says.
func (j *judge) slotsOf(lock string, said uint32) uint32 {
	for _, h := range j.live {
		if h.lock == lock {
			return h.slots
		}
	}
	for _, p := range j.place {
		if p.lock == lock {
			return p.slots
		}
	}
	return said
}

// sameSlots notes that the lock of a grant has so many permits now. Whatever was taken before, no more are from now on.
func (j *judge) sameSlots(e Event) {
	for _, h := range j.live {
		if h.lock == e.Lock && e.Slots > 0 {
			h.slots, h.over = e.Slots, false
		}
	}
}

// resized notes a limit; 0: that there is none any more, and the lock keeps as many permits as it has or as are taken.
func (j *judge) resized(lock string, slots uint32) {
	taken := uint32(0)
	for _, h := range j.live {
		if h.lock == lock {
			taken += h.permits.Take
		}
	}
	for _, h := range j.live {
		if h.lock == lock && slots > 0 {
			h.slots, h.over = slots, taken > slots
		} else if h.lock == lock {
			h.slots, h.over = max(h.slots, taken), false
		}
	}
	for _, p := range j.place {
		if p.lock == lock && slots > 0 {
			p.slots = slots
		} else if p.lock == lock {
			p.slots = max(p.slots, taken)
		}
	}
}
