package locktable

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// A queue is held up if its first waiter fits the lock, but needs another lock too. No request may
// overtake that waiter, so the queue stalls although the lock has room.
//
// For example, a worker requests "customer-7" together with one permit of the semaphore "vendor".
// While "customer-7" is held, every later request for "vendor" waits, even if all its permits are
// free. The past leases of "vendor" say nothing about how long that lasts.

// heldUpBy returns the first waiter of the lock if it holds up the queue, or else nil. lock may be
// nil.
func (t *Table) heldUpBy(lock *grant.Lock) *grant.Claim {
	if lock == nil {
		return nil
	}
	head := lock.Waiters().First()
	if head == nil || head.SetSize() == 0 || !lock.Grantable(head.Mode(), head.Take()) {
		return nil
	}
	if t.grants.BlockerOf(head).Lock != nil { // a subtree lock keeps it from this very lock
		return nil
	}
	return head
}

// NeedlessWait returns what the first waiter of a held-up queue waits for, provided that a later
// waiter could do without that other lock. Otherwise the order delays no waiter, and it returns
// false. It takes time linear in the length of the queue.
func (t *Table) NeedlessWait(name string) (Wait, bool) {
	head := t.heldUpBy(t.grants.Lock(name))
	if head == nil {
		return Wait{}, false
	}

	wait, _ := t.blockedBy(t.blockedMember(head))
	for later := head.Next(); later != nil; later = later.Next() {
		hasSpareLocks := later.Needed() > 0 && later.Needed() < later.SetSize()
		if hasSpareLocks || !includesLock(later, wait.Lock) {
			return wait, true
		}
	}
	return Wait{}, false
}
