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
func appendBlocker(b []byte, by *locktable.Blocker, now locktable.Time) []byte {
	if by == nil {
		return b
	}
	if by.Name == "" {
		return append(b, `,"blocked_by":{}`...)
	}
	b = appendOwner(append(b, `,"blocked_by":{`...), by.Owner, "")
	b = appendString(b, `"name":`, by.Name)
	switch {
	case by.Queued:
		b = append(b, `,"queued":true`...)
	case by.Token > 0:
		b = appendNumber(b, `,"token":`, by.Token)
	default:
		b = appendMillis(b, `,"blocked_for":`, max(0, by.Deadline.Sub(now)))
	}
	return append(b, '}')
}

// hideBlockers applies HideBlocker to a lock and its waiters.
func (s *Frontend) hideBlockers(c *call, l *locktable.LockInfo) {
	l.BlockedBy = s.svc.HideBlocker(c.Caller(), l.BlockedBy)
	for i := range l.Waiters {
		w := &l.Waiters[i]
		w.BlockedBy = s.svc.HideBlocker(c.Caller(), w.BlockedBy)
	}
}
