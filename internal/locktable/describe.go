package locktable

import (
	"cmp"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file builds the descriptions of locks and waiters in outcomes.

// heldOutcome returns the outcome Held for want. The lock may be free by now.
func (t *Table) heldOutcome(want grant.LockRequest, req *grant.Request) Outcome {
	outcome := Outcome{Code: Held, Holder: &Holder{}, BlockedBy: optionalBlocker(t.grants.BlockerFor(want, req))}
	if want.Lock != nil {
		outcome.Holder = t.describeLock(want.Lock)
		outcome.Expected = t.expectedForNewcomer(want.Name, want.Take)
	}
	return outcome
}

// heldOutcomeOfSet returns the outcome Held for the first lock that blocks a set, or else for its
// first lock. For a pool it prefers the lock with the shortest expected wait.
func (t *Table) heldOutcomeOfSet(req *grant.Request, locks []grant.LockRequest, needed int) Outcome {
	if needed > 0 {
		slices.SortStableFunc(locks, func(a, b grant.LockRequest) int {
			return cmp.Compare(t.expectedForNewcomer(a.Name, a.Take), t.expectedForNewcomer(b.Name, b.Take))
		})
	}

	blocks := func(want grant.LockRequest) bool {
		if !t.grants.IsFree(want, req) {
			return true
		}
		// Sets are not reentrant, so the session's own claim blocks even a lock that has room.
		return want.Lock != nil && req.Session != nil && needed == 0 && claimOn(req.Session, want.Lock) != nil
	}
	want := locks[max(0, slices.IndexFunc(locks, blocks))]

	outcome := t.heldOutcome(want, req)
	if t.level >= legacy.VersionRejectionDetails {
		outcome.Names = want.Name
	}
	return outcome
}

// heldOutcomeOfRetry returns the outcome Held for a retry, describing the lock as it is now.
func (t *Table) heldOutcomeOfRetry(cmd *command.Acquire) Outcome {
	req := &grant.Request{Session: t.grants.Session(cmd.GetSession())}
	locks := t.lockRequests(cmd)
	if len(locks) == 0 {
		locks = append(locks, t.lockRequest(cmd))
	}
	if t.level < legacy.VersionLateTreeIndex {
		t.grants.IndexTrees(locks) // level 5 names the first blocker in the order of the index
	}

	if len(cmd.GetSet()) == 0 {
		return t.heldOutcome(locks[0], req)
	}
	return t.heldOutcomeOfSet(req, locks, int(cmd.GetNeeded()))
}

// describeLock describes the lock to a rejected client.
func (t *Table) describeLock(lock *grant.Lock) *Holder {
	info := &Holder{Holders: lock.Holders().Len(), Waiters: lock.Waiters().Len()}
	if lock.HasFixedKind() {
		info.Slots = lock.Size()
		info.Taken = lock.Taken()
		info.Per = lock.Per()
		info.Paused = lock.Paused()
	}

	if holder := lock.Holders().First(); holder != nil {
		info.Owner = t.displayOwner(holder)
		info.Metadata = holder.Metadata()
		info.Mode = Mode(holder.Mode())
		info.Token = holder.Token()
		info.Since = holder.Since()
		_, info.Deadline = holder.TTLAndDeadline()
		return info
	}
	info.Deadline = lock.DelayedUntil()
	return info
}

// waitingOutcome returns the outcome for the waiter.
func (t *Table) waitingOutcome(waiter *grant.Claim, position int) Outcome {
	outcome := Outcome{
		Code:     Waiting,
		Task:     t.tasks.InfoOf(waiter),
		Position: position,
		Expected: t.expectedForWaiter(waiter, position),
	}
	outcome.HeadStart = waiter.Options().HeadStart
	outcome.BlockedBy = blockerOfWaiter(t.grants, waiter)
	outcome.Mode, outcome.Slots = modeAndSlots(waiter)
	return outcome
}

// grantedOutcome returns the outcome for the lease.
func (t *Table) grantedOutcome(hold *grant.Claim) Outcome {
	outcome := Outcome{
		Code:    Granted,
		Task:    t.tasks.InfoOf(hold),
		Permits: permitsInOutcome(hold),
		Members: membersOf(hold),
		Token:   hold.Token(),
		Waited:  hold.Waited(),
	}
	outcome.TTL, outcome.Deadline = hold.TTLAndDeadline()
	outcome.Mode, outcome.Slots = modeAndSlots(hold)
	return outcome
}

// modeAndSlots returns the mode and size for an outcome. Both are zero for a set.
func modeAndSlots(claim *grant.Claim) (Mode, uint32) {
	if claim.SetSize() > 0 {
		return 0, 0
	}
	return Mode(claim.Mode()), claim.Lock().Size()
}

// CountedPositions is the largest queue position that is reported. It also stands for all later
// positions.
const CountedPositions = 1000

// position returns the queue position of the waiter, from 1 to CountedPositions. For a set, it is
// the worst position among the locks that the set needs.
func (t *Table) position(waiter *grant.Claim) int {
	if waiter.SetSize() == 0 {
		return t.positionInQueue(waiter)
	}
	return worstOfNeededLocks(waiter, t.positionInQueue)
}

func (t *Table) positionInQueue(waiter *grant.Claim) int {
	return t.grants.Position(waiter, CountedPositions)
}

// ownerName returns the owner of the claim, falling back to the owner of its session.
func ownerName(claim *grant.Claim) string {
	if claim.Session() == nil {
		return claim.Owner()
	}
	return effectiveOwner(claim.Owner(), claim.Session().Attrs().Owner)
}

// displayOwner returns the owner of the claim for listings and events. Level 1 ignores the session.
func (t *Table) displayOwner(claim *grant.Claim) string {
	if t.level < legacy.VersionSessionOwner {
		return claim.Owner()
	}
	return ownerName(claim)
}
