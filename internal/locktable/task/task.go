package task

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Task is the record of one task. Its claimant is the only holder of a manual lock, and its waiters
// are in that lock's queue, so sessions, deadlines, polls, request IDs and spent keys work as for
// locks.
type Task struct {
	lock     *grant.Lock
	status   Status
	attempts uint32
	terms    Terms  // of the newest attempt
	token    uint64 // the fencing token of the newest attempt
	// revision is the highest revision that has started.
	revision uint64
	// The period of the newest scheduled run in wall-clock time; 0 without a schedule.
	slotStart, slotEnd int64
	text, progress     string
	// The newest claimant. Both are empty while the task runs, because the claim has them.
	owner, metadata string
	since, ended    grant.Time
	// at is when an open task becomes claimable, or when the record of an ended task expires
	// (possibly Never). It is 0 while the task runs.
	at  grant.Time
	seq uint64 // the timer's sequence number; 0 if it is not armed
	grant.HeapIndex
	// These flags keep Serve from searching the queue again each time a waiter leaves.
	// passedOver means that the current status has been applied to all waiters. mayHaveNewer means
	// that a waiter may have a higher revision than the task.
	passedOver, mayHaveNewer bool
	// The key that last finished an attempt (zero if none), and its verdict.
	finisher       grant.Key
	finisherFailed bool
	lastRun        grant.Time // when the last run was done or failed, or noRun
}

// Terms are the options of a task claim.
type Terms struct {
	keep, retryDelay, atLeast time.Duration
	maxAttempts               uint32
	atMostOnce                bool
	revision                  uint64
}

const (
	// MaxRevision is the highest revision. Like a fencing token, it fits in a JSON number.
	MaxRevision = 1<<53 - 1
	// MaxDuration bounds the durations in Terms, so that adding one to the clock cannot overflow.
	MaxDuration = 100 * 366 * 24 * time.Hour
)

const noRun grant.Time = -1

// Due implements grant.Timer.
func (x *Task) Due() grant.Time { return x.at }

// TieBreak implements grant.Timer.
func (x *Task) TieBreak() uint64 { return x.seq }

// Name returns the name of the task.
func (x *Task) Name() string { return x.lock.Name() }

// Over reports whether the current run has ended. Only an operator or a new run makes the task
// claimable again.
func (x *Task) Over() bool { return x.status >= Done }

// textBytes returns how much of the space for text x uses. Space for the finishing key is reserved from
// the start, so that an attempt can always be finished.
func (x *Task) textBytes() uint64 {
	return uint64(len(x.Name()) + len(x.owner) + len(x.metadata) + len(x.text) + len(x.progress) + grant.KeyLen)
}

// allow reports whether terms permit another attempt.
func (x *Task) allow(terms *Terms) bool {
	return terms.maxAttempts == 0 || x.attempts < terms.maxAttempts
}

// Text returns the result or the last error of the current run.
func (x *Task) Text() string { return x.text }

// Progress returns the latest progress report of the newest attempt.
func (x *Task) Progress() string { return x.progress }

// Lock returns the manual lock that has the claimant and the waiters.
func (x *Task) Lock() *grant.Lock { return x.lock }

// Claimant returns the claim of the running attempt, or nil.
func (x *Task) Claimant() *grant.Claim { return x.lock.Holders().First() }

// FinishedBy reports whether key has finished an attempt that is still remembered, and whether it
// reported a failure. x may be nil.
func (x *Task) FinishedBy(key grant.Key) (finished, failed bool) {
	return x != nil && x.finisher == key, x != nil && x.finisherFailed
}

// RevisionOf returns the revision that the claim c on x named.
func (x *Task) RevisionOf(c *grant.Claim) uint64 {
	if c.Waiting() {
		return TermsOf(c).revision
	}
	return x.terms.revision
}

// earliestNextRun returns when the minimum interval between runs allows the next one.
func (x *Task) earliestNextRun(atLeast time.Duration) grant.Time {
	if x.lastRun == noRun {
		return 0
	}
	return x.lastRun.Add(max(atLeast, x.terms.atLeast))
}

// TermsOf returns the terms of a waiter for a task, or nil.
func TermsOf(c *grant.Claim) *Terms {
	terms, _ := c.UserData().(*Terms)
	return terms
}

// newTerms returns the terms of a.
func newTerms(a *command.ClaimTask) Terms {
	return Terms{
		keep: max(time.Duration(a.GetKeep()), -1), retryDelay: time.Duration(a.GetRetryDelay()), atLeast: time.Duration(a.GetAtLeast()),
		maxAttempts: a.GetMaxAttempts(), atMostOnce: a.GetAtMostOnce(), revision: a.GetRevision(),
	}
}
