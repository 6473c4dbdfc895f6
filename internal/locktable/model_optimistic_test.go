package locktable

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// mOptimistic models the tickets and stamps of transactions, without their limits, and their markers.
type mOptimistic struct {
	tickets   []*mTicket
	stamps    map[string]uint64
	lastStamp uint64
	markers   []mMarker // oldest first
}

type mMarker struct {
	id, value string
	until     Time
}

type mTicket struct {
	txn   *command.Txn // its latest attempt
	until Time
}

func (m *model) txn(x *command.Txn) Outcome {
	o := m.attemptTxn(x)
	own := func(t *mTicket) bool { return t.txn.GetTicket() == x.GetTicket() }
	until := m.now.Add(TicketTTL)
	for _, l := range x.GetLocks() {
		if mExtends(l) {
			until = min(until, m.now/2+Time(l.GetDeadline())/2)
		}
	}
	switch i := slices.IndexFunc(m.tickets, own); {
	case o.Code != Conflict || x.GetTicket() == 0:
		m.tickets = slices.DeleteFunc(m.tickets, own)
	case i < 0:
		m.tickets = append(m.tickets, &mTicket{x, until})
	case o.Position > 0:
		m.tickets[i] = &mTicket{x, until}
	default:
		m.tickets[i] = &mTicket{x, min(until, m.tickets[i].until)}
	}
	return o
}

func mExtends(l *command.TxnLock) bool { return l.GetRenewTtl() != 0 && l.Deadline != nil }

func (m *model) expireTickets() {
	m.tickets = slices.DeleteFunc(m.tickets, func(t *mTicket) bool { return t.until <= m.now })
}

// ticketsAhead counts the earlier tickets that list a lock whose holders x changes, or that extend a
// lease which x extends too.
func (m *model) ticketsAhead(x *command.Txn) (n int) {
	for _, t := range m.tickets {
		if t.txn.GetTicket() == x.GetTicket() {
			break
		}
		breaks := false
		for _, condition := range t.txn.GetLocks() {
			for _, l := range x.GetLocks() {
				changesHolders := l.GetAcquire() != nil || l.GetRelease() > 0 || l.GetTouch()
				bothExtend := mExtends(l) && mExtends(condition)
				breaks = breaks || (l.GetName() == condition.GetName() && (changesHolders || bothExtend))
			}
		}
		if breaks {
			n++
		}
	}
	return n
}

// matchMetadata returns the transaction that x amounts to, or nil for a conflict.
func (m *model) matchMetadata(x *command.Txn) (resolved *command.Txn, matched []string) {
	resolved = proto.CloneOf(x)
	for i, l := range x.GetLocks() {
		if l.IfMetadata == nil {
			continue
		}
		holders, change := m.holders(l.GetName()), m.version(l.GetName()).Condition(l.GetName(), false, false)
		if resolved.Locks[i] = change; len(holders) == 0 || holders[0].meta != l.GetIfMetadata() {
			continue
		}
		first := holders[0]
		if mIdentity(m.effectiveOwner(first)) != mIdentity(x.GetOwner()) || first.group != nil {
			return nil, nil
		}
		change.RenewTtl = l.GetRenewTtl()
		for l.GetRelease() > 0 && int(change.Release) < len(holders) && holders[change.Release].token == first.token {
			change.Release++
		}
		matched = append(matched, l.GetName())
	}
	return resolved, matched
}

// marker returns the newest marker with an ID, unless it has expired.
func (m *model) marker(id []byte) (found mMarker) {
	for _, x := range m.markers {
		if x.id == string(id) {
			found = x
		}
	}
	if found.until <= m.now {
		return mMarker{}
	}
	return found
}

func (m *model) okMarkers(x *command.Txn) bool {
	changesLock := false
	for _, l := range x.GetLocks() {
		changesLock = changesLock || l.GetAcquire() != nil || l.GetRenewTtl() > 0 || l.GetRelease() > 0 || l.GetTouch()
	}
	return !slices.ContainsFunc(x.GetMarkers(), func(k *command.TxnMarker) bool {
		return len(k.GetId()) != 16 || len(k.GetValue()) > 64 || k.GetTtl() < 0 || k.GetTtl() > int64(10*time.Minute) || k.GetTtl() > 0 && !changesLock
	})
}

func (m *model) pruneMarkers() {
	for len(m.markers) > int(m.settings.GetMaxSpent()) || len(m.markers) > 0 && m.markers[0].until <= m.now {
		m.markers = m.markers[1:]
	}
}

func (m *model) watch(name string) {
	if m.stamps == nil {
		m.stamps = map[string]uint64{}
	}
	if m.stamps[name] == 0 {
		m.lastStamp++
		m.stamps[name] = m.lastStamp
	}
}

func (m *model) touch(name string) {
	if m.stamps[name] != 0 {
		m.lastStamp++
		m.stamps[name] = m.lastStamp
	}
}
