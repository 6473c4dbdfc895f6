package locktable

import (
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// settingsLevel returns the lowest format version that can represent settings.
func settingsLevel(settings *command.Settings) uint32 {
	return command.Current.Of(command.FromConfigure(&command.Configure{Settings: settings}))
}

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

// keepTask saves the image of the task of the lock if it has not been written yet.
func (s *Snapshot) keepTask(lock *grant.Lock) {
	if s.part > partTasks || (s.part == partTasks && s.cursor != "" && lock.Name() <= s.cursor) {
		return
	}
	stored := s.table.tasks.Of(lock)
	if stored != nil && s.taskImages[lock] == nil && existedAtStart(s.tasks, stored.Name(), stored) {
		s.taskImages[lock] = s.table.taskRecord(stored)
	}
}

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
