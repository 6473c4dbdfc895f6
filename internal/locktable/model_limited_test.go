package locktable

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// mLimit is a limit set by an operator.

type mLimit struct {
	lock   string
	slots  uint32
	per    time.Duration
	paused bool
}

func (m *model) paused(lock string) bool {
	return slices.ContainsFunc(m.limits, func(l mLimit) bool { return l.lock == lock && l.paused })
}

func (m *model) limit(lock string) uint32 {
	for _, l := range m.limits {
		if l.lock == lock {
			return l.slots
		}
	}
	return 0
}

func (m *model) limitCommand(c *command.Command) *Outcome {
	if p := c.GetPutLimit(); p != nil {
		return m.putLimit(p)
	}
	if r := c.GetRemoveLimit(); r != nil {
		n := len(m.limits)
		m.limits = slices.DeleteFunc(m.limits, func(l mLimit) bool { return l.lock == r.GetName() })
		if len(m.limits) == n {
			return &Outcome{Code: NotHeld}
		}
		m.events = append(m.events, Event{Kind: EventLimitRemoved, Lock: r.GetName()})
		m.unlimit(r.GetName())
		return &Outcome{Code: Done}
	}
	return nil
}

func (m *model) putLimit(p *command.PutLimit) *Outcome {
	l, ok := m.newLimit(p)
	if !ok {
		return &mInvalid
	}
	users := append(m.holders(l.lock), m.waiters(l.lock)...)
	fresh := !m.known(l.lock)
	switch {
	case m.isTree(l.lock), len(users) > 0 && (users[0].slots == 0 || (users[0].per > 0) != (l.per > 0)):
		return &Outcome{Code: ModeMismatch}
	case fresh && m.Stats().Locks >= int(m.settings.GetMaxLocks()):
		return &Outcome{Code: TooManyLocks}
	case fresh && m.textWith(l.lock) > m.settings.GetMaxTextBytes():
		return &Outcome{Code: TooMuchText}
	}
	e := Event{Kind: EventLimitSet, Lock: l.lock, Slots: l.slots, Permits: Permits{Per: l.per}}
	if l.paused {
		e.Slots = 0
	}
	m.events = append(m.events, e)
	m.setRate(l.lock, l.slots, l.per)
	m.limits = append(slices.DeleteFunc(m.limits, func(x mLimit) bool { return x.lock == l.lock }), l)
	m.resize(l.lock, l.slots)
	if m.level < 5 {
		return &Outcome{Code: Done}
	}
	return &Outcome{Code: Done, Slots: e.Slots, Permits: e.Permits}
}

// newLimit returns the limit that p sets, or false if p is invalid.
func (m *model) newLimit(p *command.PutLimit) (mLimit, bool) {
	l := mLimit{p.GetName(), p.GetSlots(), time.Duration(p.GetPer()), p.GetPause()}
	slots, per, _ := m.kind(l.lock)
	if p.GetKeepPer() {
		l.per = per
	}
	switch {
	case p.GetKeepPer() && p.GetPer() != 0, p.GetKeepSlots() && p.GetPause(), (p.GetKeepSlots() || p.GetPause()) && p.GetSlots() != 0:
		return l, false
	case p.GetKeepSlots():
		l.slots, l.paused = slots, m.paused(l.lock)
	case p.GetPause() && slots > 0 && (per > 0) == (l.per > 0):
		l.slots = slots
	case p.GetPause():
		l.slots = 1
	}
	check := &command.SetMember{Slots: l.slots, Per: int64(l.per)}
	if p.GetPause() {
		check.Slots = 1
	}
	return l, m.okName(l.lock) && l.slots > 0 && m.okKind(check)
}

// unlimit leaves the lock enough permits for its leases and waiters.
func (m *model) unlimit(lock string) {
	slots, per, _ := m.kind(lock)
	if per == 0 {
		slots = max(slots, uint32(m.taken(lock)))
	}
	for _, c := range m.waiters(lock) {
		slots = max(slots, c.take)
	}
	if r := m.rate(lock); r != nil {
		r.slots = slots
	}
	m.resize(lock, slots)
}

// resize changes the size of a lock, and removes the waiters that can no longer fit.
func (m *model) resize(lock string, slots uint32) {
	touched := []string{lock}
	for _, c := range m.claims {
		if c.lock == lock {
			c.slots = slots
		}
	}
	for _, c := range m.waiters(lock) {
		switch {
		case c.take <= slots || m.paused(lock):
		case m.level >= 5 && c.needed > 0 && c.needed < len(c.group):
			m.claims = slices.DeleteFunc(m.claims, func(x *mClaim) bool { return x == c })
			m.event(EventWithdrawn, c).Reason = mEvicted
			rest := slices.DeleteFunc(slices.Clone(c.group), func(x *mClaim) bool { return x == c })
			for _, x := range rest {
				x.group, x.grace = rest, c.group[0].grace
			}
		default:
			m.drop(c)
			for _, x := range c.all() {
				if e := m.event(EventCancelled, x); x == c && m.level >= 5 {
					e.Reason = mEvicted
				}
			}
			touched = append(touched, c.locks()...)
		}
	}
	m.serve(touched...)
}

// mEvicted stands for the table's explanation of an eviction.
const mEvicted = "the limit is too low"

// limited returns a with its slots replaced by the operator's limits.
func (m *model) limited(a *command.Acquire) *command.Acquire {
	a = proto.CloneOf(a)
	for _, l := range m.limits {
		if l.lock == a.GetName() && a.GetSet() == nil {
			a.Slots, a.Per = l.slots, int64(l.per)
		}
		for _, x := range a.GetSet() {
			if l.lock == x.GetName() {
				x.Slots, x.Per = l.slots, int64(l.per)
			}
		}
	}
	usable := slices.DeleteFunc(slices.Clone(a.GetSet()), func(x *command.SetMember) bool {
		return x.GetSlots() > 0 && x.GetTake() > x.GetSlots() && !m.paused(x.GetName())
	})
	if m.level >= 5 && a.GetNeeded() > 0 && len(usable) >= int(a.GetNeeded()) {
		a.Set = usable
	}
	return a
}

// checkFit rejects a request that can never be granted.
func (m *model) checkFit(lock string, w mLockSpec) *Outcome {
	slots, per, fixed := m.kind(lock)
	o := Outcome{}
	switch {
	case m.known(lock) && m.isTree(lock) != w.GetTree(), fixed && (slots != w.GetSlots() || per != time.Duration(w.GetPer())), w.GetSlots() > 0 && w.GetMode() == Shared:
		o = m.mismatch(lock)
	case w.GetSlots() == 0 && w.GetTake() > 1:
		o = mInvalid
	case w.GetSlots() > 0 && w.GetTake() > w.GetSlots() && !m.paused(lock):
		o = Outcome{Code: TooFewSlots, Slots: w.GetSlots()}
	default:
		return nil
	}
	return &o
}
