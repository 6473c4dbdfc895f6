// Package optimistic holds the state that optimistic transactions need in addition to the locks:
// tickets, which let a transaction that has conflicted finish; stamps, which reveal changes that
// leave no other trace; and markers, which tell a retry that its transaction has committed. None of
// them affects who holds a lock.
package optimistic

import (
	"errors"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

const (
	// TicketTTL is how long a ticket lasts once no earlier ticket blocks it. It bounds the delay that
	// a failed node causes, and must cover a few reads and commits.
	TicketTTL = 2 * time.Second

	// A transaction gets no ticket beyond these limits.
	maxTickets     = 256
	maxTicketLocks = 1 << 14 // of all tickets together
)

// Tickets is a FIFO queue of the transactions that have conflicted. A ticket blocks every later
// transaction that would change the holders of one of its locks. The first ticket for a lock is never
// blocked.
//
// A ticket does not block renewals, because the lease could expire meanwhile. Only extensions of the
// same lease take turns, since they would otherwise starve each other. The ticket of an extension
// therefore lasts for at most half of the time that the lease has left.
//
// A Tickets is immutable, and nil is the empty queue.
type Tickets struct{ list []*command.Ticket }

func ticketsOf(list []*command.Ticket) *Tickets {
	if len(list) == 0 {
		return nil
	}
	return &Tickets{list}
}

// Records returns the tickets in order. They must not be modified.
func (q *Tickets) Records() []*command.Ticket {
	if q == nil {
		return nil
	}
	return q.list
}

// RestoreTickets is the inverse of Records.
func RestoreTickets(list []*command.Ticket) (*Tickets, error) {
	for _, t := range list {
		if t.GetId() == 0 || !slices.IsSorted(t.GetLocks()) || !slices.IsSorted(t.GetExtends()) {
			return nil, errors.New("a ticket is malformed")
		}
	}
	return ticketsOf(list), nil
}

// isExtension reports whether l is a renewal that depends on the lease's deadline, and so conflicts
// with any other renewal.
func isExtension(l *command.TxnLock) bool { return l.GetRenewTtl() != 0 && l.Deadline != nil }

func contains(sorted []string, name string) bool {
	_, found := slices.BinarySearch(sorted, name)
	return found
}

// Blocks reports whether any ticket blocks a change to the holders of the named lock.
func (q *Tickets) Blocks(name string) bool {
	return slices.ContainsFunc(q.Records(), func(t *command.Ticket) bool { return contains(t.GetLocks(), name) })
}

// Ahead returns how many tickets block x. Only those before its own can.
func (q *Tickets) Ahead(x *command.Txn) (n int) {
	for _, t := range q.Records() {
		if t.GetId() == x.GetTicket() {
			break
		}
		if slices.ContainsFunc(x.GetLocks(), func(l *command.TxnLock) bool {
			if l.OnlyRenews() {
				return isExtension(l) && contains(t.GetExtends(), l.GetName())
			}
			return contains(t.GetLocks(), l.GetName())
		}) {
			n++
		}
	}
	return n
}

// With returns the queue after x has conflicted. Its ticket keeps its place, or joins at the end.
// blocked says that the cause was an earlier ticket, which restarts the TTL.
func (q *Tickets) With(x *command.Txn, now grant.Time, blocked bool) *Tickets {
	ticket := &command.Ticket{Id: x.GetTicket(), Deadline: int64(now.Add(TicketTTL))}
	for _, l := range x.GetLocks() {
		if ticket.Locks = append(ticket.Locks, l.GetName()); isExtension(l) {
			ticket.Extends = append(ticket.Extends, l.GetName())
			ticket.Deadline = min(ticket.GetDeadline(), int64(now)/2+l.GetDeadline()/2)
		}
	}
	list := slices.Clone(q.Records())
	if i := slices.IndexFunc(list, func(t *command.Ticket) bool { return t.GetId() == x.GetTicket() }); i < 0 {
		list = append(list, ticket)
	} else {
		if !blocked {
			ticket.Deadline = min(ticket.GetDeadline(), list[i].GetDeadline())
		}
		list[i] = ticket
	}
	locks := 0
	for _, t := range list {
		locks += len(t.GetLocks())
	}
	if len(list) > maxTickets || locks > maxTicketLocks {
		return q
	}
	return ticketsOf(list)
}

// Without returns the queue without the ticket that has the given ID.
func (q *Tickets) Without(id uint64) *Tickets {
	return q.without(func(t *command.Ticket) bool { return t.GetId() == id })
}

// At returns the queue without the tickets that have expired by now.
func (q *Tickets) At(now grant.Time) *Tickets {
	return q.without(func(t *command.Ticket) bool { return grant.Time(t.GetDeadline()) <= now })
}

func (q *Tickets) without(ends func(*command.Ticket) bool) *Tickets {
	if !slices.ContainsFunc(q.Records(), ends) {
		return q
	}
	return ticketsOf(slices.DeleteFunc(slices.Clone(q.list), ends))
}
