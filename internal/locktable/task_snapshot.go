package locktable

import (
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file writes tasks to a snapshot, and restores them. The table keeps changing while a
// snapshot is written, but the snapshot must show each task as it was at the start:
//
//   - To collect a task is to add its record to the batch that Snapshot.Encode writes next.
//   - The cursor is the name of the last task collected. Tasks are collected in order of name.
//   - An image is a task's record as of the start. The snapshot saves it just before the first
//     change of a task that it has yet to collect.
//
// Each task has a lock of its own. The claimant holds that lock and runs the current attempt. A
// waiter's terms are the options of its claim, such as the retry delay.

// collectTasks collects the tasks after the cursor, until the batch has limit records.
func (s *Snapshot) collectTasks(limit int) {
	s.tasks.Ascend(s.cursor, func(name string, stored *task.Task) bool {
		if name == s.cursor {
			return true
		}
		if len(s.collected) >= limit {
			return false
		}

		image := s.taskImages[stored.Lock()]
		if image == nil {
			image = s.table.taskRecord(stored)
		}
		delete(s.taskImages, stored.Lock())

		s.collect(&command.Record{Kind: &command.Record_Task{Task: image}})
		s.cursor = name
		s.trailer.Tasks++
		return true
	})
}

// keepTask saves the image of the lock's task, which is about to change, unless the snapshot has
// collected that task or has its image.
func (s *Snapshot) keepTask(lock *grant.Lock) {
	if s.part > partTasks || (s.part == partTasks && s.cursor != "" && lock.Name() <= s.cursor) {
		return
	}
	stored := s.table.tasks.Of(lock)
	if stored != nil && s.taskImages[lock] == nil && existedAtStart(s.tasks, stored.Name(), stored) {
		s.taskImages[lock] = s.table.taskRecord(stored)
	}
}

// taskRecord returns the record of a task with its claimant and its waiters.
func (t *Table) taskRecord(stored *task.Task) *command.TaskRecord {
	record := stored.Record()
	if claimant := stored.Claimant(); claimant != nil {
		record.Claimant = t.claimRecord(claimant)
	}
	for waiter := stored.Lock().Waiters().First(); waiter != nil; waiter = waiter.Next() {
		waiterRecord := t.claimRecord(waiter)
		waiterRecord.Terms = task.CallOf(waiter).Record()
		record.Waiters = append(record.Waiters, waiterRecord)
	}
	return record
}

// restoreTask adds a task with its claims, and charges it to the quota of its newest claimant.
func (r *restorer) restoreTask(record *command.TaskRecord) error {
	stored, err := r.table.tasks.Restore(record)
	if err != nil {
		return asBadSnapshot(err)
	}
	r.count.Tasks++

	owner := record.GetOwner()
	if record.GetClaimant() != nil {
		if err := r.restoreClaim(stored.Lock(), record.GetClaimant(), false); err != nil {
			return err
		}
		owner = ownerName(stored.Claimant())
	}
	r.table.addUsage(owner, quotaUsage{tasks: 1})

	for _, waiter := range record.GetWaiters() {
		if err := r.restoreClaim(stored.Lock(), waiter, true); err != nil {
			return err
		}
	}
	return nil
}
