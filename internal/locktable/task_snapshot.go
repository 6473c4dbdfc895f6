package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// settingsLevel returns the lowest format version that can represent s.
func settingsLevel(s *command.Settings) uint32 {
	return command.Current.Of(command.FromConfigure(&command.Configure{Settings: s}))
}

func (s *Snapshot) collectTasks(most int) {
	s.tasks.Ascend(s.cursor, func(name string, x *task) bool {
		if name == s.cursor {
			return true
		}
		if len(s.collected) >= most {
			return false
		}
		image := s.taskImages[x.lock]
		if image == nil {
			image = s.table.taskRecord(x)
		}
		delete(s.taskImages, x.lock)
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
	if x := s.table.taskOf(l); x != nil && s.taskImages[l] == nil && existedAtStart(s.tasks, x.name(), x) {
		s.taskImages[l] = s.table.taskRecord(x)
	}
}

func (t *Table) taskRecord(x *task) *command.TaskRecord {
	r := &command.TaskRecord{
		Name: x.name(), Status: uint32(x.status), Attempts: x.attempts, MaxAttempts: x.terms.maxAttempts, Token: x.token,
		AtMostOnce: x.terms.atMostOnce, Keep: int64(x.terms.keep), RetryDelay: int64(x.terms.retryDelay),
		AtLeast: int64(x.terms.atLeast), SlotStart: x.slotStart, SlotEnd: x.slotEnd, Text: x.text, Progress: x.progress,
		Owner: x.owner, Metadata: x.metadata, Since: int64(x.since), Ended: int64(x.ended), TimerAt: int64(x.at), TimerSeq: x.seq,
		FinisherFailed: x.finisherFailed, LastRun: int64(x.lastRun), Revision: x.revision, ClaimRevision: x.terms.revision,
	}
	if x.at == Never {
		r.TimerAt = waitForever
	}
	if x.finisher != (Key{}) {
		r.Finisher = x.finisher.Reveal()
	}
	if c := x.lock.Holders().First(); c != nil {
		r.Claimant = t.claimRecord(c)
	}
	for c := x.lock.Waiters().First(); c != nil; c = c.Next() {
		w := t.claimRecord(c)
		w.Terms = termsOf(c).record()
		r.Waiters = append(r.Waiters, w)
	}
	return r
}

func (m *taskTerms) record() *command.TaskTerms {
	return &command.TaskTerms{
		Keep: int64(m.keep), MaxAttempts: m.maxAttempts, RetryDelay: int64(m.retryDelay), AtMostOnce: m.atMostOnce,
		AtLeast: int64(m.atLeast), Revision: m.revision,
	}
}

func restoreTerms(r *command.TaskTerms) *taskTerms {
	return &taskTerms{
		keep: time.Duration(r.GetKeep()), retryDelay: time.Duration(r.GetRetryDelay()), atLeast: time.Duration(r.GetAtLeast()),
		maxAttempts: r.GetMaxAttempts(), atMostOnce: r.GetAtMostOnce(), revision: r.GetRevision(),
	}
}

func (r *restorer) restoreTask(x *command.TaskRecord) error {
	k, ok := ParseKey(x.GetFinisher())
	switch {
	case !ok && x.GetFinisher() != "":
		return bad("a finishing key is malformed")
	case !ok && x.GetFinisherFailed():
		return bad("a task has a verdict but no finishing key")
	case x.GetTimerAt() != waitForever && (x.GetTimerAt() < 0 || Time(x.GetTimerAt()) == Never):
		return bad("a task has an invalid time")
	}
	s := &task{
		lock: grant.NewManual(x.GetName()), status: TaskStatus(x.GetStatus()), attempts: x.GetAttempts(),
		token: x.GetToken(), slotStart: x.GetSlotStart(), slotEnd: x.GetSlotEnd(), text: x.GetText(), progress: x.GetProgress(),
		owner: x.GetOwner(), metadata: x.GetMetadata(), since: Time(x.GetSince()), ended: Time(x.GetEnded()), at: Time(x.GetTimerAt()),
		seq: x.GetTimerSeq(), finisher: k, finisherFailed: x.GetFinisherFailed(), lastRun: Time(x.GetLastRun()),
		terms: taskTerms{
			keep: time.Duration(x.GetKeep()), retryDelay: time.Duration(x.GetRetryDelay()), atLeast: time.Duration(x.GetAtLeast()),
			maxAttempts: x.GetMaxAttempts(), atMostOnce: x.GetAtMostOnce(), revision: x.GetClaimRevision(),
		},
		revision: x.GetRevision(), mayHaveNewer: true,
	}
	if x.GetTimerAt() == waitForever {
		s.at = Never
	}
	r.table.tasks.Set(s.name(), s)
	r.table.text += s.textBytes()
	if s.seq != 0 {
		r.table.grants.Arm(s)
	}
	r.count.Tasks++
	r.table.chargeTask(s, s.owner)
	return r.restoreTaskClaims(s, x)
}

func (r *restorer) restoreTaskClaims(s *task, x *command.TaskRecord) error {
	if x.GetClaimant() != nil {
		if err := r.restoreClaim(s.lock, x.GetClaimant(), false); err != nil {
			return err
		}
		r.table.chargeTask(s, ownerName(s.lock.Holders().First()))
	}
	for _, w := range x.GetWaiters() {
		if err := r.restoreClaim(s.lock, w, true); err != nil {
			return err
		}
	}
	return nil
}
