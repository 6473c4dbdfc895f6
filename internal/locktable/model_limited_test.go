package locktable

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// Limits in the naive model.

type mLimit struct {
	lock  string
	slots uint32
	per   time.Duration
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
		m.resize(r.GetName(), 0)
		return &Outcome{Code: Done}
	}
	return nil
}

func (m *model) putLimit(p *command.PutLimit) *Outcome {
	lock := p.GetName()
	if !m.okName(lock) || p.GetSlots() == 0 || !m.okKind(&command.SetMember{Slots: p.GetSlots(), Per: p.GetPer()}) {
		return &mInvalid
	}
	users, per := append(m.holders(lock), m.waiters(lock)...), time.Duration(p.GetPer())
	fresh := !m.known(lock)
	switch {
	case len(users) > 0 && (users[0].slots == 0 || (users[0].per > 0) != (per > 0)):
		return &Outcome{Code: ModeMismatch}
	case fresh && m.Stats().Locks >= int(m.settings.GetMaxLocks()):
		return &Outcome{Code: TooManyLocks}
	case fresh && m.textWith(lock) > m.settings.GetMaxTextBytes():
		return &Outcome{Code: TooMuchText}
	}
	m.events = append(m.events, Event{Kind: EventLimitSet, Lock: lock, Slots: p.GetSlots(), Permits: Permits{Per: per}})
	m.setRate(lock, p.GetSlots(), per)
	m.limits = slices.DeleteFunc(m.limits, func(l mLimit) bool { return l.lock == lock })
	m.limits = append(m.limits, mLimit{lock, p.GetSlots(), per})
	m.resize(lock, p.GetSlots())
	return &Outcome{Code: Done}
}

// resize gives the lock another number of permits; with 0 it keeps those that it has, or as many as are taken.
func (m *model) resize(lock string, slots uint32) {
	for _, c := range m.claims {
		if c.lock == lock && slots == 0 {
			slots = c.slots
			if c.per == 0 {
				slots = max(c.slots, uint32(m.taken(lock)))
			}
		}
	}
	touched := []string{lock}
	for _, c := range m.claims {
		if c.lock == lock {
			c.slots = slots
		}
	}
	for _, c := range m.waiters(lock) {
		if c.take > slots {
			m.drop(c)
			m.tell(EventCancelled, c)
			touched = append(touched, c.locks()...)
		}
	}
	m.look(touched...)
}

// limited returns a as it stands where limits count and not what a says.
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
	return a
}

// checkFit refuses what can never be granted.
func (m *model) checkFit(lock string, w mWanted) *Outcome {
	slots, per, fixed := m.kind(lock)
	o := Outcome{}
	switch {
	case fixed && (slots != w.GetSlots() || per != time.Duration(w.GetPer())), w.GetSlots() > 0 && w.GetMode() == Shared:
		o = m.mismatch(lock)
	case w.GetSlots() == 0 && w.GetTake() > 1:
		o = mInvalid
	case w.GetSlots() > 0 && w.GetTake() > w.GetSlots():
		o = Outcome{Code: TooFewSlots, Slots: w.GetSlots()}
	default:
		return nil
	}
	return &o
}
