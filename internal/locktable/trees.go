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
// delay. That is its blocker. Package grant finds it as a grant.Blocker, which points into the table,
// and this file copies it into a Blocker for the response.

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

// checkTree validates a request for a subtree lock, if w is one.
func checkTree(w lockSpec) error {
	if !w.GetTree() {
		return nil
	}
	switch name := w.GetName(); {
	case !strings.HasSuffix(name, "/"):
		return notATreeName(name)
	case strings.Count(name, "/") > MaxTreeDepth:
		return fmt.Errorf("the name of a subtree lock may have %d slashes, and this one has %d", MaxTreeDepth, strings.Count(name, "/"))
	case w.GetSlots() != 0 || w.GetTake() > 1 || w.GetPer() != 0:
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

// describeBlocker copies b, which must not be zero, out of the table.
func describeBlocker(b grant.Blocker) Blocker {
	c := b.Claim
	if c == nil { // a lock delay
		return Blocker{Name: b.Lock.Name(), Deadline: b.Lock.BlockedUntil()}
	}
	d := Blocker{Name: b.Lock.Name(), Owner: ownerName(c), Token: c.Token(), Queued: c.Waiting()}
	if !d.Queued {
		_, d.Deadline = c.Lease()
	}
	return d
}

// optionalBlocker is like describeBlocker, but returns nil if b is zero, which means that nothing blocks.
func optionalBlocker(b grant.Blocker) *Blocker {
	if b.Lock == nil {
		return nil
	}
	return new(describeBlocker(b))
}

// blockerOfWaiter returns the blocker of the first blocked lock of the waiter c, or nil.
func blockerOfWaiter(g *grant.Table, c *grant.Claim) *Blocker {
	for m := range c.Members() {
		if b := g.BlockerOf(m); b.Lock != nil {
			return optionalBlocker(b)
		}
	}
	return nil
}

// BlockedBy returns what would block a new exclusive request for a lock because of a subtree lock,
// or nil. The lock itself need not be known.
func (t *Table) BlockedBy(name string) *Blocker {
	return optionalBlocker(t.blockerOfNewcomer(name, t.grants.Lock(name)))
}

func (t *Table) blockerOfNewcomer(name string, l *grant.Lock) grant.Blocker {
	return t.grants.BlockerFor(grant.LockRequest{Name: name, Lock: l}, &grant.Request{})
}
