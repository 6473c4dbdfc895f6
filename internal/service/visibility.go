package service

import (
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// ReadLock is Read for what the caller is told about one lock or task: it must have the right to look at it.
func (s *Service) ReadLock(c Client, name string, f func(t *locktable.Table, now locktable.Time)) error {
	if err := s.Require(c.Caller(), acl.Read, name); err != nil {
		return err
	}
	if err := s.Read(c, f); err != nil {
		return err
	}
	return s.Require(c.Caller(), acl.Read, name) // see Read
}

// Page reads at most limit of the items whose names begin with prefix and come after the name after, in order, and only those at which the caller
// may look. read returns such a page of all items.
func Page[T any](s *Service, caller auth.Caller, prefix, after string, limit int, name func(*T) string, read func(prefix, after string, limit int) []T) []T {
	set, _ := s.Permissions(caller)
	var page []T
	for _, span := range set.Spans(prefix) {
		if !span.Alone {
			page = append(page, read(span.Prefix, after, limit-len(page))...)
		} else if span.Prefix > after {
			// The name itself is the first that begins so.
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

// HideWaits leaves of a chain of clients that wait for each other only what the caller may look at. The others stay as steps without names.
func (s *Service) HideWaits(caller auth.Caller, waits []locktable.Wait) []locktable.Wait {
	canRead, seen := s.CanRead(caller), make([]locktable.Wait, len(waits))
	for i, w := range waits {
		if !canRead(w.Lock) {
			w = locktable.Wait{Queued: w.Queued}
		}
		seen[i] = w
	}
	return seen
}

// redactCycle takes out of an answer what its caller may not look at.
func (s *Service) redactCycle(caller auth.Caller, out *locktable.Outcome) {
	if out.Cycle != nil {
		out.Cycle = &locktable.Chain{Waits: s.HideWaits(caller, out.Cycle.Waits)}
	}
}
