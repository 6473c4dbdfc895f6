package locktable

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// mLimit is a limit set by an operator.
type mLimit struct {
	lock   string
	slots  uint32
	per    time.Duration
	paused bool
	since  Time // when it was paused, or the cluster version first stored that
	open   bool // the next claim decides per
}

func (m *model) paused(lock string) bool {
	return slices.ContainsFunc(m.limits, func(l mLimit) bool { return l.lock == lock && l.paused })
}

// openLimit returns the lock's limit if its window is open, and otherwise nil.
func (m *model) openLimit(lock string) *mLimit {
	if i := slices.IndexFunc(m.limits, func(l mLimit) bool { return l.lock == lock && l.open }); i >= 0 {
		return &m.limits[i]
	}
	return nil
}

// slotsFor returns the size that applies to a request.
func (l *mLimit) slotsFor(spec mLockSpec) uint32 {
	if l.open && l.paused && spec.GetPer() > 0 {
		return spec.GetSlots()
	}
	return l.slots
}

// perFor returns the window that applies to a request for the given one.
func (l *mLimit) perFor(requested int64) int64 {
	if l.open {
		return requested
	}
	return int64(l.per)
}

// PausedSince models Table.PausedSince.
func (m *model) PausedSince(lock string) (Time, bool) {
	for _, limit := range m.limits {
		if limit.lock == lock && limit.paused && m.level >= legacy.VersionPauseTimes {
			return limit.since, true
		}
	}
	return 0, false
}

func (m *model) limit(lock string) uint32 {
	for _, limit := range m.limits {
		if limit.lock == lock {
			return limit.slots
		}
	}
	return 0
}

func (m *model) limitCommand(cmd *command.Command) *Outcome {
	if put := cmd.GetPutLimit(); put != nil {
		return m.putLimit(put)
	}

	if remove := cmd.GetRemoveLimit(); remove != nil {
		before := len(m.limits)
		m.limits = slices.DeleteFunc(m.limits, func(l mLimit) bool { return l.lock == remove.GetName() })
		if len(m.limits) == before {
			return &Outcome{Code: NotHeld}
		}
		m.events = append(m.events, Event{Kind: EventLimitRemoved, Lock: remove.GetName()})
		m.unlimit(remove.GetName())
		return &Outcome{Code: Done}
	}
	return nil
}

func (m *model) putLimit(cmd *command.PutLimit) *Outcome {
	limit, ok := m.newLimit(cmd)
	if !ok {
		return &mInvalid
	}

	users := append(m.holders(limit.lock), m.waiters(limit.lock)...)
	fresh := !m.known(limit.lock)
	switch {
	case m.isTree(limit.lock),
		len(users) > 0 && (users[0].slots == 0 || (users[0].per > 0) != (limit.per > 0)):
		return &Outcome{Code: ModeMismatch}
	case fresh && m.Stats().Locks >= int(m.settings.GetMaxLocks()):
		return &Outcome{Code: TooManyLocks}
	case fresh && m.textWith(limit.lock) > m.settings.GetMaxTextBytes():
		return &Outcome{Code: TooMuchText}
	}

	event := Event{
		Kind:    EventLimitSet,
		Lock:    limit.lock,
		Slots:   limit.slots,
		Permits: Permits{Per: limit.per},
	}
	if limit.paused {
		event.Slots = 0
	}
	m.events = append(m.events, event)

	m.setRate(limit.lock, limit.slots, limit.per)
	m.limits = slices.DeleteFunc(m.limits, func(l mLimit) bool { return l.lock == limit.lock })
	m.limits = append(m.limits, limit)
	m.resize(limit.lock, limit.slots)

	if m.level < legacy.VersionLimitUpdates {
		return &Outcome{Code: Done}
	}
	return &Outcome{Code: Done, Slots: event.Slots, Permits: event.Permits}
}

// newLimit returns the limit that cmd sets, or false if cmd is invalid.
func (m *model) newLimit(cmd *command.PutLimit) (mLimit, bool) {
	limit := mLimit{cmd.GetName(), cmd.GetSlots(), time.Duration(cmd.GetPer()), cmd.GetPause(), m.now, false}
	if since, ok := m.PausedSince(limit.lock); ok {
		limit.since = since
	}
	slots, per, fixed := m.kind(limit.lock)
	if cmd.GetKeepPer() {
		limit.per = per
		limit.open = m.level >= command.VersionOpenWindows && (!fixed || m.openLimit(limit.lock) != nil)
	}

	switch {
	case cmd.GetKeepPer() && cmd.GetPer() != 0,
		cmd.GetKeepSlots() && cmd.GetPause(),
		(cmd.GetKeepSlots() || cmd.GetPause()) && cmd.GetSlots() != 0:
		return limit, false
	case cmd.GetKeepSlots():
		limit.slots = slots
		limit.paused = m.paused(limit.lock)
	case cmd.GetPause() && slots > 0 && (per > 0) == (limit.per > 0):
		limit.slots = slots
	case cmd.GetPause():
		limit.slots = 1
	}

	check := &command.SetMember{Slots: limit.slots, Per: int64(limit.per)}
	if cmd.GetPause() {
		check.Slots = 1
	}
	return limit, m.okName(limit.lock) && limit.slots > 0 && m.okKind(check)
}

// unlimit leaves the lock enough permits for its leases and waiters.
func (m *model) unlimit(lock string) {
	slots, per, _ := m.kind(lock)
	if per == 0 {
		slots = max(slots, uint32(m.taken(lock)))
	}
	for _, claim := range m.waiters(lock) {
		slots = max(slots, claim.take)
	}

	if rate := m.rate(lock); rate != nil {
		rate.slots = slots
	}
	m.resize(lock, slots)
}

// resize changes the size of a lock, and removes the waiters that can no longer fit.
func (m *model) resize(lock string, slots uint32) {
	touched := []string{lock}
	for _, claim := range m.claims {
		if claim.lock == lock {
			claim.slots = slots
		}
	}

	for _, claim := range m.waiters(lock) {
		switch {
		case claim.take <= slots || m.paused(lock):
		case m.level >= legacy.VersionPoolsSkipLocks &&
			claim.needed > 0 &&
			claim.needed < len(claim.group):
			m.claims = slices.DeleteFunc(m.claims, func(c *mClaim) bool { return c == claim })
			m.event(EventWithdrawn, claim).Reason = mEvicted

			rest := slices.DeleteFunc(slices.Clone(claim.group), func(c *mClaim) bool {
				return c == claim
			})
			for _, member := range rest {
				member.group = rest
				member.grace = claim.group[0].grace
			}
		default:
			m.drop(claim)
			for _, member := range claim.all() {
				event := m.event(EventCancelled, member)
				if member == claim && m.level >= legacy.VersionRejectionDetails {
					event.Reason = mEvicted
				}
			}
			touched = append(touched, claim.locks()...)
		}
	}
	m.serve(touched...)
}

// mEvicted stands for the table's explanation of an eviction.
const mEvicted = "the limit is too low"

// limited returns cmd with its slots replaced by the operator's limits.
func (m *model) limited(cmd *command.Acquire) *command.Acquire {
	cmd = proto.CloneOf(cmd)
	for _, limit := range m.limits {
		if limit.lock == cmd.GetName() && cmd.GetSet() == nil {
			cmd.Slots = limit.slotsFor(cmd)
			cmd.Per = limit.perFor(cmd.GetPer())
		}
		for _, member := range cmd.GetSet() {
			if limit.lock == member.GetName() {
				member.Slots = limit.slotsFor(member)
				member.Per = limit.perFor(member.GetPer())
			}
		}
	}

	usable := slices.DeleteFunc(slices.Clone(cmd.GetSet()), func(member *command.SetMember) bool {
		return member.GetSlots() > 0 &&
			member.GetTake() > member.GetSlots() &&
			!m.paused(member.GetName())
	})
	if m.level >= legacy.VersionPoolsSkipLocks &&
		cmd.GetNeeded() > 0 &&
		len(usable) >= int(cmd.GetNeeded()) {
		cmd.Set = usable
	}
	return cmd
}

// checkFit rejects a request that can never be granted.
func (m *model) checkFit(lock string, spec mLockSpec) *Outcome {
	slots, per, fixed := m.kind(lock)
	outcome := Outcome{}
	switch {
	case m.known(lock) && m.isTree(lock) != spec.GetTree(),
		fixed && m.openLimit(lock) == nil && (slots != spec.GetSlots() || per != time.Duration(spec.GetPer())),
		spec.GetSlots() > 0 && spec.GetMode() == Shared:
		outcome = m.mismatch(lock)
	case spec.GetSlots() == 0 && spec.GetTake() > 1:
		outcome = mInvalid
	case spec.GetSlots() > 0 && spec.GetTake() > spec.GetSlots() && !m.paused(lock):
		outcome = Outcome{Code: TooFewSlots, Slots: spec.GetSlots()}
	default:
		return nil
	}
	return &outcome
}
