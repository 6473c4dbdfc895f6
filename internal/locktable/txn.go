package locktable

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/optimistic"
)

// Transactions exist for the Redis frontend, which must run a Lua script or a MULTI block
// atomically. It runs the script against the state that it has read, and then proposes the writes
// as a Txn, whose conditions are those reads (docs/adr/0026).
//
// For example, a script extends the lock "a" if it has a certain value. The frontend reads that "a"
// has one holder, with fencing token 7 and that value. It proposes a Txn whose only item says: if
// "a" still has one holder with fencing token 7, renew it for 30 seconds. If the lock has changed
// hands meanwhile, the outcome is Conflict, and the frontend runs the script again.
//
// Each item, a command.TxnLock, has a condition (txn_version.go) and may have a change. Holders is
// part of the condition, and together with Acquire and Release it selects the kind of change:
//
//	Acquire  Holders    Release       change
//	set      0          0             a new lease (isNewLease)
//	set      1 or more  0             a reentry in the holder's session (isReentry)
//	set      1          1             a replacement, ahead of all waiters (isReplacement)
//	nil      any        0             none
//	nil      1 or more  1 to Holders  a release of that many leases
//
// RenewTtl adds a renewal of the first lease, and is allowed if Release is less than Holders. A
// release starts with that same lease, so the two make sense together only for reentrant leases.
// These share a session, and the renewal extends it for those that remain. For example, Redisson
// lowers a hold count from 2 to 1 and resets the TTL in one script.
//
// A Txn makes all its changes or none, so it is checked completely before anything changes:
//
//  1. A malformed command is Invalid (txn_check.go).
//  2. If the lock key of its acquire is known (retriedTxn picks one of several), it is a retry:
//     Done, or KeySpent if that lease has ended. If the key belongs to a claim that this Txn cannot
//     have made, the outcome is KeyInUse.
//  3. A lock with IfMetadata gets its current state as the condition, and keeps its change only if
//     its first holder has that metadata and is not stopping. Outcome.MatchedLocks lists those
//     that match. A match under another identity, or in a set, is a Conflict.
//  4. If a lock or a marker does not satisfy its condition, or the tickets of other transactions
//     block a change, the outcome is Conflict. Outcome.Position counts those tickets.
//  5. Each change must be possible, and all acquires together must fit the limits. A replaced lease
//     makes room for its replacement; other releases do not (txn_admit.go).
//
// Only then are the changes applied, which cannot fail (txn_apply.go).
//
// A ticket keeps a transaction from conflicting forever; see optimistic.Tickets. A Txn with a
// ticket keeps it in the queue after a Conflict, and removes it after any other outcome.

const (
	// MaxTxnLocks is the most locks, watched names and markers that a Txn may list in total. It
	// bounds the size of the log entry.
	MaxTxnLocks = 4096
)

// Tickets is an immutable queue of the transactions that have precedence.
type Tickets = optimistic.Tickets

// TicketTTL is how long a transaction has precedence.
const TicketTTL = optimistic.TicketTTL

// Tickets returns the current queue, which is nil if it is empty.
func (t *Table) Tickets() *Tickets { return t.tickets }

// isNewLease reports whether item acquires a lock that has no holder.
func isNewLease(item *command.TxnLock) bool {
	return item.GetAcquire() != nil && item.GetHolders() == 0
}

// isReentry reports whether item acquires a lock again in the session that holds it.
func isReentry(item *command.TxnLock) bool { return item.GetAcquire() != nil && !startsLease(item) }

// isReplacement reports whether item releases a lease and acquires the lock in its place.
func isReplacement(item *command.TxnLock) bool {
	return item.GetAcquire() != nil && item.GetRelease() > 0
}

// startsLease reports whether item acquires a lease with a new fencing token.
func startsLease(item *command.TxnLock) bool { return isNewLease(item) || isReplacement(item) }

// opensSession reports whether item opens a shared session for its lease. A reentry names a session
// that exists.
func opensSession(item *command.TxnLock) bool {
	return startsLease(item) && item.GetAcquire().GetSession() != ""
}

// txnAcquire returns the acquire of item, with only the fields that a Txn supports.
func txnAcquire(txn *command.Txn, item *command.TxnLock) *command.Acquire {
	acquire := item.GetAcquire()
	return &command.Acquire{
		Name:      item.GetName(),
		Key:       acquire.GetKey(),
		Ttl:       acquire.GetTtl(),
		Owner:     txn.GetOwner(),
		Metadata:  acquire.GetMetadata(),
		RequestId: acquire.GetRequestId(),
	}
}

// txn executes a Txn, and updates its ticket.
func (t *Table) txn(txn *command.Txn) Outcome {
	outcome := t.attemptTxn(txn)
	if txn.GetTicket() != 0 && outcome.Code == Conflict {
		t.tickets = t.tickets.With(txn, t.Now(), outcome.Position > 0)
	} else {
		t.tickets = t.tickets.Without(txn.GetTicket())
	}
	return outcome
}

// attemptTxn takes the steps that the top of this file lists.
func (t *Table) attemptTxn(txn *command.Txn) Outcome {
	if err := t.checkTxn(txn); err != nil {
		return invalid(err)
	}
	if outcome, retry := t.retriedTxn(txn); retry {
		return outcome
	}

	txn, matched, ok := t.matchMetadata(txn)
	if !ok {
		return Outcome{Code: Conflict}
	}
	if ahead := t.tickets.Ahead(txn); ahead > 0 {
		return Outcome{Code: Conflict, Position: ahead}
	}
	for _, item := range txn.GetLocks() {
		if !t.Version(item.GetName(), t.Now()).Satisfies(item) {
			return Outcome{Code: Conflict}
		}
	}
	if t.markersChanged(txn) {
		return Outcome{Code: Conflict}
	}

	var usage txnUsage
	for _, item := range txn.GetLocks() {
		if rejection := t.admitTxnLock(txn, item, &usage); rejection != nil {
			return *rejection
		}
	}
	if rejection := t.checkTxnCapacity(txn.GetOwner(), usage); rejection != nil {
		return *rejection
	}

	outcome := t.applyTxn(txn)
	outcome.Names = JoinNames(matched)
	return outcome
}

// matchMetadata returns a copy of txn in which no lock has IfMetadata, and the names of those that
// matched. An item that matches becomes an ordinary one, with the lock's present state as its
// condition, and one that does not is left out. A release by metadata ends all reentrant leases of
// the first holder.
//
// ok is false if a matching lease belongs to another identity or to a set.
func (t *Table) matchMetadata(txn *command.Txn) (resolved *command.Txn, matched []string, ok bool) {
	if !slices.ContainsFunc(txn.GetLocks(), func(item *command.TxnLock) bool { return item.IfMetadata != nil }) {
		return txn, nil, true
	}

	resolved = &command.Txn{
		Owner:   txn.GetOwner(),
		Ticket:  txn.GetTicket(),
		Watch:   txn.GetWatch(),
		Markers: txn.GetMarkers(),
	}
	for _, item := range txn.GetLocks() {
		if item.IfMetadata == nil {
			resolved.Locks = append(resolved.Locks, item)
			continue
		}

		summary := t.Summary(item.GetName())
		if summary.Holders == 0 || summary.Stopping || summary.Metadata != item.GetIfMetadata() {
			continue
		}
		if identityOf(summary.Owner) != identityOf(txn.GetOwner()) || summary.Set > 0 {
			return nil, nil, false
		}

		change := t.Version(item.GetName(), t.Now()).Condition(item.GetName(), false, false)
		change.RenewTtl = item.GetRenewTtl()
		if item.GetRelease() > 0 {
			change.Release = uint32(t.HoldCount(item.GetName()))
		}
		resolved.Locks = append(resolved.Locks, change)
		matched = append(matched, item.GetName())
	}
	return resolved, matched, true
}

// retriedTxn returns the outcome of txn if it has been applied before. A Txn is atomic, so the lock
// key of any one acquire shows that. It prefers the first acquire that starts a lease, because the
// outcome has that lease's fencing token. A Txn without an acquire is never recognised as a retry.
func (t *Table) retriedTxn(txn *command.Txn) (outcome Outcome, retry bool) {
	i := slices.IndexFunc(txn.GetLocks(), startsLease)
	if i < 0 {
		i = slices.IndexFunc(txn.GetLocks(), func(item *command.TxnLock) bool { return item.GetAcquire() != nil })
	}
	if i < 0 {
		return outcome, false
	}

	item := txn.GetLocks()[i]
	key, _ := ParseKey(item.GetAcquire().GetKey())
	claim := t.grants.Find(key)
	switch {
	case claim == nil && t.spent.Has(key), t.grants.IsStopping(claim):
		return Outcome{Code: KeySpent}, true
	case claim == nil:
		return outcome, false
	case claim.Waiting() || claim.SetSize() > 0 || claim.Lock().IsTask() || claim.Lock().Name() != item.GetName():
		return Outcome{Code: KeyInUse}, true // this Txn cannot have made that claim
	}

	outcome.Code = Done
	if startsLease(item) {
		outcome.Token = claim.Token()
	}
	return outcome, true
}

// HoldCount returns how often the first holder of a lock has acquired it reentrantly. A semaphore
// can have further holders, which have other fencing tokens.
func (t *Table) HoldCount(name string) (n int) {
	if lock := t.grants.Lock(name); lock != nil {
		first := lock.Holders().First()
		for holder := first; holder != nil && holder.Token() == first.Token(); holder = holder.Next() {
			n++
		}
	}
	return n
}

func identityOf(owner string) string {
	identity, _ := SplitOwner(owner)
	return identity
}
