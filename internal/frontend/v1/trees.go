package v1

import "github.com/doubledutch-lock/doubledutch/internal/locktable"

// appendTree marks a subtree lock.
func appendTree(b []byte, tree bool) []byte {
	if !tree {
		return b
	}
	return append(b, `,"tree":true`...)
}

// appendBlocker appends the lease, waiter or lock delay on another lock that blocks a request, if
// there is one. The blocker must have passed through HideBlocker.
func appendBlocker(b []byte, blocker *locktable.Blocker, now locktable.Time) []byte {
	if blocker == nil {
		return b
	}
	if blocker.Name == "" {
		return append(b, `,"blocked_by":{}`...)
	}

	b = appendOwnerThenComma(append(b, `,"blocked_by":{`...), blocker.Owner, "")
	b = appendString(b, `"name":`, blocker.Name)
	switch {
	case blocker.Queued:
		b = append(b, `,"queued":true`...)
	case blocker.Token > 0:
		b = appendNumber(b, `,"token":`, blocker.Token)
	default:
		b = appendMillis(b, `,"blocked_for":`, max(0, blocker.Deadline.Sub(now)))
	}
	return append(b, '}')
}

// hideBlockers applies HideBlocker to a lock and its waiters.
func (s *Frontend) hideBlockers(call *call, lock *locktable.LockInfo) {
	lock.BlockedBy = s.svc.HideBlocker(call.Caller(), lock.BlockedBy)
	for i := range lock.Waiters {
		waiter := &lock.Waiters[i]
		waiter.BlockedBy = s.svc.HideBlocker(call.Caller(), waiter.BlockedBy)
	}
}
