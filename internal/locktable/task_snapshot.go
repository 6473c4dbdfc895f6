package locktable

import (
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// settingsLevel returns the lowest format version that can represent s.
func settingsLevel(s *command.Settings) uint32 {
	return command.Current.Of(command.FromConfigure(&command.Configure{Settings: s}))
}

func (s *Snapshot) collectTasks(most int) {
	s.tasks.Ascend(s.cursor, func(name string, x *task.Task) bool {
		if name == s.cursor {
			return true
		}
		if len(s.collected) >= most {
			return false
		}
		image := s.taskImages[x.Lock()]
		if image == nil {
			image = s.table.taskRecord(x)
		}
		delete(s.taskImages, x.Lock())
		s.collect(&command.Record{Kind: &command.Record_Task{Task: image}})
		s.cursor = name
		s.trailer.Tasks++
		return true
	})
}

// keepTask saves the image of the task of l if it has not been written yet.
func (s *Snapshot) keepTask(l *grant.Lock) {
	if s.part > partTasks || (s.part == partTasks && s.cursor != "" && l.Name() <= s.cursor) {
		return
	}
	if x := s.table.tasks.Of(l); x != nil && s.taskImages[l] == nil && existedAtStart(s.tasks, x.Name(), x) {
		s.taskImages[l] = s.table.taskRecord(x)
	}
}

func (t *Table) taskRecord(x *task.Task) *command.TaskRecord {
	r := x.Record()
	if c := x.Claimant(); c != nil {
		r.Claimant = t.claimRecord(c)
	}
	for c := x.Lock().Waiters().First(); c != nil; c = c.Next() {
		w := t.claimRecord(c)
		w.Terms = task.CallOf(c).Record()
		r.Waiters = append(r.Waiters, w)
	}
	return r
}

func (r *restorer) restoreTask(record *command.TaskRecord) error {
	x, err := r.table.tasks.Restore(record)
	if err != nil {
		return asBad(err)
	}
	r.count.Tasks++
	owner := record.GetOwner()
	if record.GetClaimant() != nil {
		if err := r.restoreClaim(x.Lock(), record.GetClaimant(), false); err != nil {
			return err
		}
		owner = ownerName(x.Claimant())
	}
	r.table.addUsage(owner, quotaUsage{tasks: 1})
	for _, w := range record.GetWaiters() {
		if err := r.restoreClaim(x.Lock(), w, true); err != nil {
			return err
		}
	}
	return nil
}
