package locktable

import (
	"errors"
	"fmt"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file validates requests for subtree locks, and reports what blocks a request across locks.
//
// A subtree lock such as "a/" conflicts with the locks that it covers, such as "a/b". A request for
// either can therefore be blocked by something on the other: a lease, an earlier waiter or a lock
// delay. That is its blocker. Package grant finds it as a grant.Blocker, which points into the
// table, and this file copies it into a Blocker for the response.

// Limits of subtree locks, which bound the work of one command.
const (
	// MaxTreeDepth is the maximum number of slashes in the name of a subtree lock.
	MaxTreeDepth = grant.MaxTreeDepth
	// MaxTreeWaiters is the maximum number of waiters for one subtree lock.
	MaxTreeWaiters = 1000
	// MaxLocksBelow and MaxWaitersBelow limit what the new subtree locks of one request may cover.
	MaxLocksBelow   = grant.MaxLocksBelow
	MaxWaitersBelow = grant.MaxWaitersBelow
)

// Covers reports whether a subtree lock with the name tree covers the lock name.
func Covers(tree, name string) bool { return grant.Covers(tree, name) }

// checkTree validates a request for a subtree lock, if spec is one.
func checkTree(spec lockSpec) error {
	if !spec.GetTree() {
		return nil
	}

	switch name := spec.GetName(); {
	case !strings.HasSuffix(name, "/"):
		return notATreeName(name)
	case strings.Count(name, "/") > MaxTreeDepth:
		return fmt.Errorf("the name of a subtree lock may have %d slashes, and this one has %d",
			MaxTreeDepth, strings.Count(name, "/"))
	case spec.GetSlots() != 0 || spec.GetTake() > 1 || spec.GetPer() != 0:
		return errors.New("a subtree lock is a read-write lock and cannot have slots, take or per")
	}
	return nil
}

// notATreeName returns the error for a subtree lock whose name lacks the final slash. It never
// suggests a name with an asterisk, which would be accepted and cover none of the intended locks.
func notATreeName(name string) error {
	const rule = "the name of a subtree lock must end with a slash"
	prefix, _, wildcard := strings.Cut(name, "*")
	parent := prefix[:strings.LastIndexByte(prefix, '/')+1]
	switch {
	case !wildcard:
		return fmt.Errorf(rule+", as in %q", name+"/")
	case parent == "":
		return errors.New(rule + " and has no wildcards")
	}
	return fmt.Errorf(rule+" and has no wildcards; %q covers every name that starts with it", parent)
}

// errTreeTooLarge is reported as Invalid, so that clients do not retry. In a cluster below
// VersionLateTreeIndex, it is reported as TooManyLocks.
var errTreeTooLarge = fmt.Errorf("the requested subtree covers more than %d locks or %d waiters; lock a smaller subtree",
	MaxLocksBelow, MaxWaitersBelow)

// describeBlocker copies blocker, which must not be zero, out of the table.
func describeBlocker(blocker grant.Blocker) Blocker {
	claim := blocker.Claim
	if claim == nil { // a lock delay
		return Blocker{Name: blocker.Lock.Name(), Deadline: blocker.Lock.DelayedUntil()}
	}

	info := Blocker{Name: blocker.Lock.Name(), Owner: ownerName(claim), Token: claim.Token(), Queued: claim.Waiting()}
	if !info.Queued {
		_, info.Deadline = claim.TTLAndDeadline()
	}
	return info
}

// optionalBlocker is like describeBlocker, but returns nil if blocker is zero, which means that
// nothing blocks.
func optionalBlocker(blocker grant.Blocker) *Blocker {
	if blocker.Lock == nil {
		return nil
	}
	return new(describeBlocker(blocker))
}

// blockerOfWaiter returns the blocker of the first blocked lock of the waiter, or nil.
func blockerOfWaiter(grants *grant.Table, waiter *grant.Claim) *Blocker {
	for member := range waiter.Members() {
		if blocker := grants.BlockerOf(member); blocker.Lock != nil {
			return optionalBlocker(blocker)
		}
	}
	return nil
}

// BlockedBy returns what would block a new exclusive request for a lock because of a subtree lock,
// or nil. The lock itself need not be known.
func (t *Table) BlockedBy(name string) *Blocker {
	return optionalBlocker(t.blockerOfNewcomer(name, t.grants.Lock(name)))
}

func (t *Table) blockerOfNewcomer(name string, lock *grant.Lock) grant.Blocker {
	return t.grants.BlockerFor(grant.LockRequest{Name: name, Lock: lock}, &grant.Request{})
}
