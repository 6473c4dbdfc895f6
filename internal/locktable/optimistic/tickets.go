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
	// TicketTTL is how long a ticket lasts once no earlier ticket blocks it. It bounds the delay
	// that a failed node causes, and must cover a few reads and commits.
	TicketTTL = 2 * time.Second

	// A transaction gets no ticket beyond these limits.
	maxTickets     = 256
	maxTicketLocks = 1 << 14 // of all tickets together
)

// Tickets is a FIFO queue of the transactions that have conflicted. A ticket blocks every later
// transaction that would change the holders of one of its locks. The first ticket for a lock is
// never blocked.
//
// A ticket does not block renewals, because the lease could expire meanwhile. Only extensions of
// the same lease take turns, since they would otherwise starve each other. The ticket of an
// extension therefore lasts for at most half of the time that the lease has left.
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
	for _, ticket := range list {
		if ticket.GetId() == 0 || !slices.IsSorted(ticket.GetLocks()) || !slices.IsSorted(ticket.GetExtends()) {
			return nil, errors.New("a ticket is malformed")
		}
	}
	return ticketsOf(list), nil
}

// isExtension reports whether item is a renewal that depends on the lease's deadline, and so
// conflicts with any other renewal.
func isExtension(item *command.TxnLock) bool { return item.GetRenewTtl() != 0 && item.Deadline != nil }

func contains(sorted []string, name string) bool {
	_, found := slices.BinarySearch(sorted, name)
	return found
}

// Blocks reports whether any ticket blocks a change to the holders of the named lock.
func (q *Tickets) Blocks(name string) bool {
	return slices.ContainsFunc(q.Records(), func(ticket *command.Ticket) bool {
		return contains(ticket.GetLocks(), name)
	})
}

// Ahead returns how many tickets block txn. Only those before its own can.
func (q *Tickets) Ahead(txn *command.Txn) (n int) {
	for _, ticket := range q.Records() {
		if ticket.GetId() == txn.GetTicket() {
			break
		}
		if slices.ContainsFunc(txn.GetLocks(), func(item *command.TxnLock) bool {
			if item.OnlyRenews() {
				return isExtension(item) && contains(ticket.GetExtends(), item.GetName())
			}
			return contains(ticket.GetLocks(), item.GetName())
		}) {
			n++
		}
	}
	return n
}

// With returns the queue after txn has conflicted. Its ticket keeps its place, or joins at the end.
// blocked says that the cause was an earlier ticket, which restarts the TTL.
func (q *Tickets) With(txn *command.Txn, now grant.Time, blocked bool) *Tickets {
	ticket := &command.Ticket{Id: txn.GetTicket(), Deadline: int64(now.Add(TicketTTL))}
	for _, item := range txn.GetLocks() {
		ticket.Locks = append(ticket.Locks, item.GetName())
		if isExtension(item) {
			ticket.Extends = append(ticket.Extends, item.GetName())
			ticket.Deadline = min(ticket.GetDeadline(), int64(now)/2+item.GetDeadline()/2)
		}
	}

	list := slices.Clone(q.Records())
	i := slices.IndexFunc(list, func(other *command.Ticket) bool { return other.GetId() == txn.GetTicket() })
	if i < 0 {
		list = append(list, ticket)
	} else {
		if !blocked {
			ticket.Deadline = min(ticket.GetDeadline(), list[i].GetDeadline())
		}
		list[i] = ticket
	}

	locks := 0
	for _, other := range list {
		locks += len(other.GetLocks())
	}
	if len(list) > maxTickets || locks > maxTicketLocks {
		return q
	}
	return ticketsOf(list)
}

// Without returns the queue without the ticket that has the given ID.
func (q *Tickets) Without(id uint64) *Tickets {
	return q.without(func(ticket *command.Ticket) bool { return ticket.GetId() == id })
}

// At returns the queue without the tickets that have expired by now.
func (q *Tickets) At(now grant.Time) *Tickets {
	return q.without(func(ticket *command.Ticket) bool { return grant.Time(ticket.GetDeadline()) <= now })
}

func (q *Tickets) without(ends func(*command.Ticket) bool) *Tickets {
	if !slices.ContainsFunc(q.Records(), ends) {
		return q
	}
	return ticketsOf(slices.DeleteFunc(slices.Clone(q.list), ends))
}
