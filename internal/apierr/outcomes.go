package apierr

import (
	"errors"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// outcomes says how a refusal by the lock table is told.
var outcomes = map[locktable.Code]Error{
	locktable.Held:            {Code: CodeHeld, Detail: "The lock is held."}, // heldDetail says more
	locktable.Cancelled:       {Code: CodeCancelled, Detail: "The place in the queue was given up, or its session ended, before the lock became free."},
	locktable.Deadlock:        {Code: CodeDeadlock, Detail: "The acquire would wait for itself."}, // deadlockDetail says more
	locktable.ModeMismatch:    {Code: CodeModeMismatch, Detail: "The lock is in use with another number of slots, or without any, or this session holds it in the other mode."},
	locktable.TooFewSlots:     {Code: CodeTooFewSlots, Detail: "The limit of the lock has fewer slots than you want to take."},
	locktable.KeySpent:        {Code: CodeKeySpent, Detail: "What this key or id stood for has ended; make a new one."},
	locktable.KeyInUse:        {Code: CodeKeyInUse, Detail: "This key or id stands for another lock, mode or session already."},
	locktable.NotHeld:         {Code: CodeNotHeld, Detail: "This key does not hold this lock."},
	locktable.Broken:          {Code: CodeBroken, Detail: "An operator ended the hold of this key."}, // brokenDetail says more
	locktable.NoSuccessor:     {Code: CodeNoSuccessor, Detail: "Nobody of that owner waits for the lock who could hold it now, or this is not its only hold."},
	locktable.NoSession:       {Code: CodeNoSession, Detail: "There is no session with this id; it may have ended or expired."},
	locktable.SessionPrivate:  {Code: CodeSessionPrivate, Detail: "This id is the key of a lock that was acquired without a session."},
	locktable.TooManyLocks:    {Code: CodeTooManyLocks, Detail: "The server keeps as many locks as it may."},
	locktable.TooManyWaiters:  {Code: CodeTooManyWaiters, Detail: "As many wait for this lock as may."},
	locktable.TooManySessions: {Code: CodeTooManySessions, Detail: "As many sessions are open as may be."},
	locktable.TooManyKeys:     {Code: CodeTooManyKeys, Detail: "The session, or the server as a whole, has as many holds and places as it may."},
	locktable.TooManyHolders:  {Code: CodeTooManyHolders, Detail: "As many hold this lock as may."},
	locktable.TooMuchText:     {Code: CodeTooMuchText, Detail: "Names, owners, metadata, results and the like of all locks, tasks and sessions take as much room as they may."},
	locktable.TooManyTasks:    {Code: CodeTooManyTasks, Detail: "The server keeps as many tasks as it may; forget some that are over."},
	locktable.ShareUsed:       {Code: CodeShareUsed, Detail: "Your token holds and waits for as many locks and tasks as it may; release some."},
	locktable.AccessChanged:   {Code: CodeRefused, Detail: "Somebody else has changed the tokens at the same moment; look again."},
	locktable.NoTask:          {Code: CodeNoTask, Detail: "There is no record of this task; nobody has claimed it yet, or it was forgotten."},
	locktable.NotClaimant:     {Code: CodeNotClaimant, Detail: "This key does not have the claim on this task."},
	locktable.TaskChanged:     {Code: CodeTaskChanged, Detail: "The task has another token by now, or stands so that this does not apply to it."},
	locktable.SlotPassed:      {Code: CodeSlotPassed, Detail: "The present slot of the schedule could not be found out; the calendar of the cluster may have just been set. Ask again."},
	locktable.RequestTooOld:   {Code: CodeRequestTooOld, Detail: "The outcome of a request with this number is no longer remembered."},
	locktable.RequestMismatch: {Code: CodeRequestMismatch, Detail: "A request with this number came before and asked for something else."},
}

// OutcomeCodes returns under which code each refusal of the lock table is told.
func OutcomeCodes() iter.Seq2[locktable.Code, Code] {
	return func(yield func(locktable.Code, Code) bool) {
		for outcome, r := range outcomes {
			if !yield(outcome, r.Code) {
				return
			}
		}
	}
}

// FromOutcome turns an outcome that is not a success into an error.
func FromOutcome(out *locktable.Outcome) error {
	if out.Code == locktable.Invalid {
		return New(CodeInvalidRequest, Sentence(out.Detail))
	}
	e, ok := outcomes[out.Code]
	if !ok {
		return Internal(errors.New("unexpected outcome"))
	}
	if out.Code == locktable.Held {
		e.Held, e.Detail = out, heldDetail(out)
	}
	if out.Code == locktable.ModeMismatch && out.Slots > 0 {
		e.Slots, e.Per = out.Slots, out.Permits.Per
		e.Detail = "The lock is in use with slots: " + strconv.FormatUint(uint64(out.Slots), 10) + perTime(e.Per) + ". All its users must say the same."
	}
	if out.Code == locktable.TooFewSlots {
		e.Slots, e.Detail = out.Slots, "The limit of the lock is "+strconv.FormatUint(uint64(out.Slots), 10)+" slots: fewer than you want to take."
	}
	if out.Code == locktable.Deadlock {
		e.Cycle, e.Detail = out.Cycle, deadlockDetail(out.Cycle)
	}
	if out.Code == locktable.Broken {
		e.Detail = brokenDetail(out)
	}
	return &e
}

// heldDetail says why there was no grant. What it tells of the lock is how it stands now, which for a repeated request
// need not be how it stood when the refusal was decided.
func heldDetail(out *locktable.Outcome) string {
	h, blocked := out.Holder, BlockedFor(out)
	switch {
	case h == nil:
		return "The lock is held."
	case h.Holders == 0 && blocked > 0:
		return "Nobody holds the lock, but its last hold expired or was broken, and by the lock_delay nobody gets it for another " +
			seconds(blocked.Truncate(time.Millisecond)) + " seconds."
	case h.Per > 0:
		return "Taken slots of the lock: " + strconv.FormatUint(h.Taken, 10) + " of " + strconv.FormatUint(uint64(h.Slots), 10) + perTime(h.Per) +
			". Too few are left, or others came first."
	case h.Holders == 0:
		return "The lock was held when this was asked first; nobody holds it now."
	case out.Slots > 0 && h.Holders >= int(out.Slots), h.Slots > 0 && h.Taken >= uint64(h.Slots):
		return "All permits of the lock are taken."
	case h.Slots > 0:
		return "Free permits of the lock: " + strconv.FormatUint(uint64(h.Slots)-h.Taken, 10) + " of " + strconv.FormatUint(uint64(h.Slots), 10) +
			". That is too few, or others came first."
	case out.Slots > 0:
		return "There was no permit to be had when this was asked."
	case out.Waited > 0:
		return "Somebody else held the lock until the wait ran out."
	}
	return "Somebody else holds the lock."
}

// perTime says after how long slots come back, if they do by time.
func perTime(per time.Duration) string {
	if per == 0 {
		return ""
	}
	return " per " + seconds(per) + " seconds"
}

// BlockedFor is how long a lock that nobody holds is still blocked by a delay.
func BlockedFor(out *locktable.Outcome) time.Duration {
	if out.Holder == nil || out.Holder.Holders > 0 {
		return 0
	}
	return max(0, out.Holder.Deadline.Sub(out.Now))
}

// deadlockDetail tells a cycle as a sentence.
func deadlockDetail(c *locktable.Chain) string {
	if c == nil || len(c.Waits) == 0 {
		return "The acquire would have waited for its own session, directly or through others."
	}
	var b strings.Builder
	b.WriteString("This would wait for itself: ")
	for i := range c.Waits {
		if i == maxCycleTold {
			b.WriteString("; and so on")
			break
		}
		if i > 0 {
			b.WriteString("; ")
		}
		w := &c.Waits[i]
		if w.Lock == "" {
			b.WriteString("somebody waits for a lock at which you may not look")
			continue
		}
		b.WriteString(somebody(w.Owner) + " waits for " + strconv.Quote(w.Lock))
		if w.Queued {
			b.WriteString(", behind " + somebody(w.HeldBy) + " in the queue")
		} else {
			b.WriteString(", held by " + somebody(w.HeldBy))
		}
	}
	return b.String() + "."
}

// somebody is an owner in a sentence.
func somebody(told string) string {
	owner := locktable.Spoken(told)
	if owner == "" {
		return "somebody without a name"
	}
	return owner
}

// How many steps of a deadlock cycle an error message lists.
const maxCycleTold = 8

// seconds formats d as a decimal number of seconds.
func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }
