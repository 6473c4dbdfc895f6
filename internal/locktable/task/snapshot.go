package task

import (
	"errors"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// never encodes grant.Never in a snapshot.
const never = -1

// Record converts x for a snapshot, without its claims.
func (x *Task) Record() *command.TaskRecord {
	r := &command.TaskRecord{
		Name: x.Name(), Status: uint32(x.status), Attempts: x.attempts, MaxAttempts: x.terms.maxAttempts, Token: x.token,
		AtMostOnce: x.terms.atMostOnce, Keep: int64(x.terms.keep), RetryDelay: int64(x.terms.retryDelay),
		AtLeast: int64(x.terms.atLeast), SlotStart: x.slotStart, SlotEnd: x.slotEnd, Text: x.text, Progress: x.progress,
		Owner: x.owner, Metadata: x.metadata, Since: int64(x.since), Ended: int64(x.ended), TimerAt: int64(x.at), TimerSeq: x.seq,
		FinisherFailed: x.finisherFailed, LastRun: int64(x.lastRun), Revision: x.revision, ClaimRevision: x.terms.revision,
	}
	if x.at == grant.Never {
		r.TimerAt = never
	}
	if x.finisher != (grant.Key{}) {
		r.Finisher = x.finisher.Reveal()
	}
	return r
}

// Restore adds the task of a snapshot record. The caller must restore its claims.
func (s *Store) Restore(r *command.TaskRecord) (*Task, error) {
	k, ok := grant.ParseKey(r.GetFinisher())
	switch {
	case !ok && r.GetFinisher() != "":
		return nil, errors.New("a finishing key is malformed")
	case !ok && r.GetFinisherFailed():
		return nil, errors.New("a task has a verdict but no finishing key")
	case r.GetTimerAt() != never && (r.GetTimerAt() < 0 || grant.Time(r.GetTimerAt()) == grant.Never):
		return nil, errors.New("a task has an invalid time")
	}
	x := &Task{
		lock: grant.NewManual(r.GetName()), status: Status(r.GetStatus()), attempts: r.GetAttempts(),
		token: r.GetToken(), slotStart: r.GetSlotStart(), slotEnd: r.GetSlotEnd(), text: r.GetText(), progress: r.GetProgress(),
		owner: r.GetOwner(), metadata: r.GetMetadata(), since: grant.Time(r.GetSince()), ended: grant.Time(r.GetEnded()), at: grant.Time(r.GetTimerAt()),
		seq: r.GetTimerSeq(), finisher: k, finisherFailed: r.GetFinisherFailed(), lastRun: grant.Time(r.GetLastRun()),
		terms: Terms{
			keep: time.Duration(r.GetKeep()), retryDelay: time.Duration(r.GetRetryDelay()), atLeast: time.Duration(r.GetAtLeast()),
			maxAttempts: r.GetMaxAttempts(), atMostOnce: r.GetAtMostOnce(), revision: r.GetClaimRevision(),
		},
		revision: r.GetRevision(), mayHaveNewer: true,
	}
	if r.GetTimerAt() == never {
		x.at = grant.Never
	}
	if x.seq != 0 {
		s.grants.Arm(x)
	}
	return s.add(x), nil
}

// Record converts m for a snapshot.
func (m *Terms) Record() *command.TaskTerms {
	return &command.TaskTerms{
		Keep: int64(m.keep), MaxAttempts: m.maxAttempts, RetryDelay: int64(m.retryDelay), AtMostOnce: m.atMostOnce,
		AtLeast: int64(m.atLeast), Revision: m.revision,
	}
}

// RestoreTerms is the inverse of Terms.Record.
func RestoreTerms(r *command.TaskTerms) *Terms {
	return &Terms{
		keep: time.Duration(r.GetKeep()), retryDelay: time.Duration(r.GetRetryDelay()), atLeast: time.Duration(r.GetAtLeast()),
		maxAttempts: r.GetMaxAttempts(), atMostOnce: r.GetAtMostOnce(), revision: r.GetRevision(),
	}
}
