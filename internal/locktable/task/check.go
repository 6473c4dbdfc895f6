package task

import (
	"cmp"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Check verifies all tasks and their claims.
func (s *Store) Check() error {
	text := uint64(0)
	for name, x := range s.All() {
		if name != x.Name() {
			return fmt.Errorf("task %q is indexed under %q", x.Name(), name)
		}
		if fault := cmp.Or(s.checkRecord(x), s.checkTimer(x), checkClaimant(x), s.checkWaiters(x)); fault != "" {
			return fmt.Errorf("task %q: %s", name, fault)
		}
		text += x.textBytes()
	}
	if text != s.text {
		return fmt.Errorf("tasks have %d bytes of text, counted as %d", text, s.text)
	}
	return nil
}

// The following functions describe the first violation that they find, or return "".

func (s *Store) checkRecord(x *Task) string {
	switch now := s.now(); {
	case x.status < Open || x.status > Unknown:
		return "its status is invalid"
	case !x.terms.valid():
		return "its terms are invalid"
	case x.terms.maxAttempts > 0 && x.attempts > x.terms.maxAttempts:
		return "it has too many attempts"
	case x.token > s.grants.LastToken():
		return "its fencing token has not been issued"
	case (x.slotStart != 0 || x.slotEnd != 0) && (x.slotStart < 0 || x.slotStart >= x.slotEnd):
		return "its slot is invalid"
	case min(x.since, x.ended) < 0 || x.lastRun < noRun || max(x.since, x.ended, x.lastRun) > now:
		return "it has an invalid time"
	case x.terms.revision > x.revision || x.revision > MaxRevision:
		return "its revision is invalid"
	}
	return ""
}

func (m *Terms) valid() bool {
	return m.keep >= -1 && m.retryDelay >= 0 && m.atLeast >= 0 && max(m.keep, m.retryDelay, m.atLeast) <= MaxDuration
}

func (s *Store) checkTimer(x *Task) string {
	toCome := x.at > s.now() && x.at < grant.Never
	switch {
	case (x.seq != 0) != toCome || x.Armed() != toCome:
		return "its timer does not match its deadline"
	case x.status == Running && x.at != 0:
		return "it is running but has a deadline"
	case x.Over() && x.at <= s.now():
		return "it is kept too long"
	case x.at < 0:
		return "its deadline is negative"
	}
	return ""
}

func checkClaimant(x *Task) string {
	switch c := x.Claimant(); {
	case (x.status == Running) != (c != nil):
		return "its status does not match its claimant"
	case c == nil:
	case c.Token() != x.token || c.Since() != x.since:
		return "its claim belongs to another attempt"
	case x.owner != "" || x.metadata != "" || x.ended != 0 || x.attempts == 0:
		return "it is running but has inconsistent fields"
	case TermsOf(c) != nil:
		return "its claimant still has the terms of a waiter"
	case c.Mode() != 0 || c.Options() != (grant.Options{}):
		return "its claim has a mode or lock delay"
	}
	return ""
}

func (s *Store) checkWaiters(x *Task) string {
	for w := x.lock.Waiters().First(); w != nil; w = w.Next() {
		switch terms := TermsOf(w); {
		case terms == nil || !terms.valid():
			return "a waiter has no valid terms"
		case x.Over():
			return "it has ended but has waiters"
		case terms.revision > 0 && terms.revision < x.revision:
			return "a waiter is outdated"
		case terms.revision > x.revision && x.status != Running:
			return "a waiter should have started its run"
		case w.Mode() != 0 || w.Options() != (grant.Options{}):
			return "a waiter has a mode or lock delay"
		}
	}
	if x.status == Open && x.at <= s.now() && x.firstEligible(s.now()) != nil {
		return "a waiter could claim it"
	}
	return ""
}
