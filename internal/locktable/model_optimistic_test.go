package locktable

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// mOptimistic models the tickets and stamps of transactions, without their limits, and their
// markers.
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

func (m *model) txn(txn *command.Txn) Outcome {
	outcome := m.attemptTxn(txn)

	own := func(t *mTicket) bool { return t.txn.GetTicket() == txn.GetTicket() }
	until := m.now.Add(TicketTTL)
	for _, item := range txn.GetLocks() {
		if mExtends(item) {
			until = min(until, m.now/2+Time(item.GetDeadline())/2)
		}
	}

	switch i := slices.IndexFunc(m.tickets, own); {
	case outcome.Code != Conflict || txn.GetTicket() == 0:
		m.tickets = slices.DeleteFunc(m.tickets, own)
	case i < 0:
		m.tickets = append(m.tickets, &mTicket{txn, until})
	case outcome.Position > 0:
		m.tickets[i] = &mTicket{txn, until}
	default:
		m.tickets[i] = &mTicket{txn, min(until, m.tickets[i].until)}
	}
	return outcome
}

func mExtends(l *command.TxnLock) bool { return l.GetRenewTtl() != 0 && l.Deadline != nil }

func (m *model) expireTickets() {
	m.tickets = slices.DeleteFunc(m.tickets, func(t *mTicket) bool { return t.until <= m.now })
}

// ticketsAhead counts the earlier tickets that list a lock whose holders txn changes, or that
// extend a lease which txn extends too.
func (m *model) ticketsAhead(txn *command.Txn) (count int) {
	for _, ticket := range m.tickets {
		if ticket.txn.GetTicket() == txn.GetTicket() {
			break
		}

		breaks := false
		for _, condition := range ticket.txn.GetLocks() {
			for _, item := range txn.GetLocks() {
				changesHolders := item.GetAcquire() != nil || item.GetRelease() > 0 || item.GetTouch()
				bothExtend := mExtends(item) && mExtends(condition)
				breaks = breaks ||
					(item.GetName() == condition.GetName() && (changesHolders || bothExtend))
			}
		}

		if breaks {
			count++
		}
	}
	return count
}

// matchMetadata returns the transaction that txn amounts to, or nil for a conflict.
func (m *model) matchMetadata(txn *command.Txn) (resolved *command.Txn, matched []string) {
	resolved = proto.CloneOf(txn)
	for i, item := range txn.GetLocks() {
		if item.IfMetadata == nil {
			continue
		}

		holders := m.holders(item.GetName())
		change := m.version(item.GetName()).Condition(item.GetName(), false, false)
		resolved.Locks[i] = change
		if len(holders) == 0 || holders[0].isStopping() || holders[0].metadata != item.GetIfMetadata() {
			continue
		}

		first := holders[0]
		if mIdentity(m.effectiveOwner(first)) != mIdentity(txn.GetOwner()) || first.group != nil {
			return nil, nil
		}

		change.RenewTtl = item.GetRenewTtl()
		for item.GetRelease() > 0 &&
			int(change.Release) < len(holders) &&
			holders[change.Release].token == first.token {
			change.Release++
		}
		matched = append(matched, item.GetName())
	}
	return resolved, matched
}

// marker returns the newest marker with an ID, unless it has expired.
func (m *model) marker(id []byte) (found mMarker) {
	for _, marker := range m.markers {
		if marker.id == string(id) {
			found = marker
		}
	}
	if found.until <= m.now {
		return mMarker{}
	}
	return found
}

func (m *model) okMarkers(txn *command.Txn) bool {
	changesLock := false
	for _, item := range txn.GetLocks() {
		changesLock = changesLock || item.GetAcquire() != nil || item.GetRenewTtl() > 0 ||
			item.GetRelease() > 0 || item.GetTouch()
	}

	return !slices.ContainsFunc(txn.GetMarkers(), func(marker *command.TxnMarker) bool {
		return len(marker.GetId()) != 16 ||
			len(marker.GetValue()) > 64 ||
			marker.GetTtl() < 0 ||
			marker.GetTtl() > int64(10*time.Minute) ||
			marker.GetTtl() > 0 && !changesLock
	})
}

func (m *model) pruneMarkers() {
	for len(m.markers) > int(m.settings.GetMaxSpent()) ||
		len(m.markers) > 0 && m.markers[0].until <= m.now {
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
