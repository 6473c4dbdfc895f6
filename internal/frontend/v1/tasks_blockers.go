package v1

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file finds a task's blockers: the locks that can keep its next attempt out. The lock table does
// not know which locks a task needs, so there are two kinds of evidence:
//
//  1. An operator has stopped the latest attempt, and its owner has a lease that it has not renewed
//     since. The processes of a host share their owner, so the lock must also have the task's name, or
//     the lease the claim's metadata.
//  2. Otherwise, a call has said that it cannot start, and the lock of the task's name is busy.
//
// For example, host-1 dies during "run db --once migrate --ttl 20m", and an operator ends its claim. Its
// lease on db has the claim's metadata, and so is a blocker. Its lease for another command is not.
//
// Nothing may end such a lease by itself: only the operator knows whether its holder is dead.

// taskRow is a task in a response.
type taskRow struct {
	*task.Report
	clock     *wallClock
	schedules *diagnostics.TaskClock

	// findBlockers sets these.
	cannotStart string
	stopped     *diagnostics.StoppedAttempt // nil unless the latest attempt was stopped
	isLockBusy  bool                        // the lock of the task's name
	namesake    locktable.Holding           // that lock, without a holder
	blockers    []locktable.Holding
}

// findBlockers finds the obstacles of the rows, after a linearizable read. For healthy tasks, it does not
// read the lock table.
func (s *Frontend) findBlockers(call *call, rows []taskRow) error {
	var suspects []*taskRow
	for i := range rows {
		row := &rows[i]
		row.cannotStart = row.schedules.CannotStart(row.Report)
		if attempt, isStopped := diagnostics.LastStoppedAttempt(row.Report, row.clock.at(row.Ended)); isStopped {
			row.stopped = new(attempt)
		}
		if row.stopped != nil || row.cannotStart != "" {
			suspects = append(suspects, row)
		}
	}

	if err := s.checkNamesakes(suspects); err != nil {
		return err
	}
	if err := s.findLeasesByMetadata(call, suspects); err != nil {
		return err
	}

	for _, row := range suspects {
		if len(row.blockers) == 0 && row.cannotStart != "" && row.isLockBusy {
			row.blockers = append(row.blockers, row.namesake)
		}
	}
	return nil
}

// checkNamesakes reads the lock of each row's name, in turns. A caller that may read a task may
// read that lock too.
func (s *Frontend) checkNamesakes(rows []*taskRow) error {
	for len(rows) > 0 {
		if err := s.readTurn(func(table *locktable.Table) {
			for locks, steps := 0, 0; len(rows) > 0 && locks < listStep && steps < ownersStep; locks++ {
				steps += rows[0].checkNamesake(table)
				rows = rows[1:]
			}
		}); err != nil {
			return err
		}
	}
	return nil
}

// checkNamesake reads the lock of the task's name, and returns the number of steps that this took.
func (r *taskRow) checkNamesake(table *locktable.Table) (steps int) {
	lock := describeLock(table, r.Name, 0)
	r.isLockBusy = lock.NumHolders > 0 || lock.Paused || lock.BlockedUntil > r.clock.now || lock.BlockedBy != nil
	r.namesake = locktable.Holding{Slots: lock.Slots, NumWaiters: lock.NumWaiters}
	r.namesake.Name = r.Name
	if r.stopped == nil || lock.NumHolders == 0 {
		return 0
	}

	filter := locktable.HoldingFilter{
		Prefix: r.Name,
		Exact:  true,
		Client: func(owner, _ string) bool { return owner == r.stopped.Owner },
	}
	page := table.Holdings(&filter, locktable.HoldingPosition{}, maxShown, ownersStep)
	for i := range page.Holdings {
		if lease := &page.Holdings[i]; lease.Holder != nil && r.isLeftBehind(lease.Holder) {
			r.addBlocker(lease)
		}
	}
	return page.Steps
}

// claimant is what a lease must have in common with a stopped attempt.
type claimant struct{ owner, metadata string }

// findLeasesByMetadata searches at most maxSearched locks and leases, once for all rows, for the
// leases of the stopped attempts.
func (s *Frontend) findLeasesByMetadata(call *call, rows []*taskRow) error {
	rowsOf := map[claimant][]*taskRow{}
	for _, row := range rows {
		if row.stopped != nil {
			who := claimant{row.stopped.Owner, row.stopped.Metadata}
			rowsOf[who] = append(rowsOf[who], row)
		}
	}
	delete(rowsOf, claimant{}) // all anonymous clients look alike
	if len(rowsOf) == 0 {
		return nil
	}
	for _, rows := range rowsOf {
		slices.SortFunc(rows, func(a, b *taskRow) int { return b.stopped.Ended.Compare(a.stopped.Ended) })
	}

	scan := holdingScan{
		filter: locktable.HoldingFilter{
			Client: func(owner, metadata string) bool { return len(rowsOf[claimant{owner, metadata}]) > 0 },
		},
		holdingsLeft: maxSearched,
		stepsLeft:    maxSearched,
		visit: func(holdings []locktable.Holding) {
			for i := range holdings {
				if holder := holdings[i].Holder; holder != nil {
					who := claimant{holder.Owner, holder.Metadata}
					rowsOf[who] = offerLease(rowsOf[who], &holdings[i])
				}
			}
		},
	}
	return s.scanHoldings(call, &scan, locktable.HoldingPosition{})
}

// offerLease adds a lease to the blockers of the rows whose attempts have left it behind, and returns the
// rows that may still have room. The attempt that has ended last comes first, so that a host with many
// stopped tasks and many leases does not cost their product.
func offerLease(rows []*taskRow, lease *locktable.Holding) []*taskRow {
	for i := 0; i < len(rows) && rows[i].isLeftBehind(lease.Holder); {
		if hasRoom := rows[i].addBlocker(lease); hasRoom {
			i++
		} else {
			rows = slices.Delete(rows, i, i+1)
		}
	}
	return rows
}

// isLeftBehind reports whether a lease has been neither granted nor renewed since the stopped attempt ended.
func (r *taskRow) isLeftBehind(holder *locktable.HolderInfo) bool {
	lastHeard := r.clock.at(max(holder.Since, holder.LastRenewal()))
	return !lastHeard.After(r.stopped.Ended)
}

// addBlocker adds a lease to the blockers, which have one holding for each lock. It returns false if they
// are full.
func (r *taskRow) addBlocker(lease *locktable.Holding) (hasRoom bool) {
	i := slices.IndexFunc(r.blockers, func(blocker locktable.Holding) bool { return blocker.Name == lease.Name })
	switch {
	case i < 0 && len(r.blockers) == maxShownListed:
		return false
	case i < 0:
		r.blockers = append(r.blockers, *lease)
	case r.blockers[i].Holder != nil && r.blockers[i].Holder.Token != lease.Holder.Token:
		r.blockers[i].Holder = nil // one of the two may belong to a live process
	}
	return true
}
