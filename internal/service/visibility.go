package service

import (
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// ReadLock is like Read, but requires the read permission on the named lock or task.
func (s *Service) ReadLock(client Client, name string, read func(t *locktable.Table, now locktable.Time)) error {
	if err := s.Require(client.Caller(), acl.Read, name); err != nil {
		return err
	}
	if err := s.Read(client, read); err != nil {
		return err
	}
	// The read brings this node up to date, which may reveal that the permission was revoked.
	return s.Require(client.Caller(), acl.Read, name)
}

// Page returns, in name order, up to limit items that the caller may read and whose names start
// with prefix and sort after cursor. The read function returns such a page without regard to
// permissions.
func Page[T any](
	s *Service,
	caller auth.Caller,
	prefix, cursor string,
	limit int,
	nameOf func(*T) string,
	read func(prefix, cursor string, limit int) []T,
) []T {
	permissions, _ := s.Permissions(caller) // a rejected caller has none, and gets an empty page
	var page []T
	// Each span is a range of readable names: all with a prefix or, if Alone, one exact name.
	for _, span := range permissions.Spans(prefix) {
		if !span.Alone {
			page = append(page, read(span.Prefix, cursor, limit-len(page))...)
		} else if span.Prefix > cursor {
			// If the exact name exists, it is the first one with that prefix.
			for _, item := range read(span.Prefix, "", 1) {
				if nameOf(&item) == span.Prefix {
					page = append(page, item)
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
	canRead, visible := s.CanRead(caller), make([]locktable.Wait, len(waits))
	for i, wait := range waits {
		if !canRead(wait.Lock) {
			wait = locktable.Wait{Queued: wait.Queued}
		} else if wait.Via != "" && !canRead(wait.Via) {
			wait = locktable.Wait{Owner: wait.Owner, Lock: wait.Lock, Queued: wait.Queued}
		}
		visible[i] = wait
	}
	return visible
}

// HideBlocker replaces a blocker, which may be nil, with an empty one if the caller may not read
// its lock.
func (s *Service) HideBlocker(caller auth.Caller, blocker *locktable.Blocker) *locktable.Blocker {
	if blocker == nil || s.Allows(caller, acl.Read, blocker.Name) {
		return blocker
	}
	return &locktable.Blocker{}
}

// redact hides the other locks that an outcome mentions, unless the caller may read them.
func (s *Service) redact(caller auth.Caller, outcome *locktable.Outcome) {
	outcome.BlockedBy = s.HideBlocker(caller, outcome.BlockedBy)
	if outcome.Cycle != nil {
		outcome.Cycle = &locktable.Chain{Waits: s.HideWaits(caller, outcome.Cycle.Waits)}
	}
}
