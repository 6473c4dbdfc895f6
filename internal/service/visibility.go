package service

import (
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// ReadLock is like Read, but requires the read permission on the named lock or task.
func (s *Service) ReadLock(c Client, name string, f func(t *locktable.Table, now locktable.Time)) error {
	if err := s.Require(c.Caller(), acl.Read, name); err != nil {
		return err
	}
	if err := s.Read(c, f); err != nil {
		return err
	}
	return s.Require(c.Caller(), acl.Read, name) // see Read
}

// Page returns, in name order, up to limit items that the caller may read and whose names start
// with prefix and sort after after. The read function returns such a page without regard to
// permissions.
func Page[T any](s *Service, caller auth.Caller, prefix, after string, limit int, name func(*T) string, read func(prefix, after string, limit int) []T) []T {
	set, _ := s.Permissions(caller)
	var page []T
	for _, span := range set.Spans(prefix) {
		if !span.Alone {
			page = append(page, read(span.Prefix, after, limit-len(page))...)
		} else if span.Prefix > after {
			// If the exact name exists, it is the first one with that prefix.
			for _, x := range read(span.Prefix, "", 1) {
				if name(&x) == span.Prefix {
					page = append(page, x)
				}
			}
		}
		if len(page) == limit {
			break
		}
	}
	return page
}

// HideWaits returns a copy of a wait chain, with the steps blanked that involve locks the caller
// may not read.
func (s *Service) HideWaits(caller auth.Caller, waits []locktable.Wait) []locktable.Wait {
	canRead, seen := s.CanRead(caller), make([]locktable.Wait, len(waits))
	for i, w := range waits {
		if !canRead(w.Lock) {
			w = locktable.Wait{Queued: w.Queued}
		} else if w.Via != "" && !canRead(w.Via) {
			w = locktable.Wait{Owner: w.Owner, Lock: w.Lock, Queued: w.Queued}
		}
		seen[i] = w
	}
	return seen
}

// HideBlocker returns b, which may be nil, or an empty blocker if the caller may not read b's lock.
func (s *Service) HideBlocker(caller auth.Caller, b *locktable.Blocker) *locktable.Blocker {
	if b == nil || s.Allows(caller, acl.Read, b.Name) {
		return b
	}
	return &locktable.Blocker{}
}

// redact hides the other locks that an outcome mentions, unless the caller may read them.
func (s *Service) redact(caller auth.Caller, out *locktable.Outcome) {
	out.BlockedBy = s.HideBlocker(caller, out.BlockedBy)
	if out.Cycle != nil {
		out.Cycle = &locktable.Chain{Waits: s.HideWaits(caller, out.Cycle.Waits)}
	}
}
