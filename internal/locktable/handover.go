package locktable

import (
	"errors"
	"fmt"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

func (t *Table) handOver(cmd *command.HandOver) Outcome {
	if err := CheckHandOver(t.settings, cmd); err != nil {
		return invalid(err)
	}

	claim := t.anyClaimOf(cmd.GetName(), cmd.GetKey())
	call := sessionCall{number: cmd.GetRequest(), op: opHandOver, key: cmd.GetKey()}
	return t.inSession(cmd.GetSession(), call, claim, func() Outcome {
		if claim == nil || claim.Waiting() || claim.Lock().IsTask() {
			return t.notHeld(cmd.GetKey())
		}
		if t.grants.IsStopping(claim) { // its holder has finished, but may not choose a successor
			return t.releaseStopping(claim)
		}
		return t.handOverTo(claim, cmd.GetTo())
	})
}

// handOverTo ends the lease in favour of the first waiter with the given owner. It walks the
// queue.
func (t *Table) handOverTo(hold *grant.Claim, to string) Outcome {
	lock := hold.Lock()
	waiter := lock.Waiters().First()
	for ; waiter != nil; waiter = waiter.Next() {
		if _, owner := SplitOwner(ownerName(waiter)); owner == to {
			break
		}
	}
	if why := t.cannotHandOver(hold, waiter, to); why != "" {
		return *t.reject(NoSuccessor, lock.Name(), "cannot hand over %q: %s", lock.Name(), why)
	}

	t.cause = &grant.Cause{By: strings.Clone(to)}
	t.grants.HandOver(hold, waiter)
	t.cause = nil
	return Outcome{Code: Released, Released: 1}
}

// cannotHandOver explains why the lease cannot pass to waiter, or returns "". waiter is the first
// one with the requested owner, or nil if there is none.
func (t *Table) cannotHandOver(hold, waiter *grant.Claim, to string) string {
	switch lock := hold.Lock(); {
	case hold.SetSize() > 0:
		return "the key holds it as part of a multi-lock"
	case t.grants.Related(lock):
		return "it is a subtree lock or lies below one"
	case lock.Per() > 0:
		return "it is a rate limit"
	case lock.Paused():
		return "its limit is 0"
	case lock.Holders().Len() != 1:
		return "it has other holders"
	case lock.DelayedUntil() != 0:
		return "a lock delay is in effect"
	case waiter == nil:
		return fmt.Sprintf("no waiter has the owner %q", to)
	case !waitsHereOnly(waiter):
		return fmt.Sprintf("%q is also waiting for other locks", to)
	}
	return ""
}

// waitsHereOnly reports whether the session of the waiter has nothing else to wait for once the
// waiter is granted.
func waitsHereOnly(waiter *grant.Claim) bool {
	if waiter.SetSize() > 0 {
		return false
	}
	session := waiter.Session()
	if session == nil || session.NumWaiting() == 1 {
		return true
	}

	// Count the session's waiters that are granted together with this one, including itself.
	lock := waiter.Lock()
	together := 0
	for _, other := range session.WaitersOn(lock) {
		if other.Mode() == waiter.Mode() && lock.Size() == 0 && other.SetSize() == 0 {
			together++
		}
	}
	return together == session.NumWaiting()
}

// CheckHandOver validates a HandOver.
func CheckHandOver(settings *command.Settings, cmd *command.HandOver) error {
	if cmd.GetRequest() != 0 && cmd.GetSession() == "" {
		return errSequenceWithoutSession
	}
	if cmd.GetTo() == "" {
		return errors.New("the successor is missing")
	}
	return checkOwner(settings, cmd.GetTo(), "")
}
