package locktable

import (
	"errors"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// MaxRevision is the highest revision of a task. Like a fencing token, it fits in a JSON number.
const MaxRevision = maxToken - 1

// checkRevision validates the revision of a claim.
func checkRevision(a *command.ClaimTask) error {
	switch r := a.GetRevision(); {
	case r > MaxRevision:
		return fmt.Errorf("the revision must be at most %d, not %d", uint64(MaxRevision), r)
	case r > 0 && (a.GetSlotEnd() != 0 || a.GetAtLeast() != 0):
		return errors.New("a revision cannot be combined with every, cron or at_least, which also decide when a new run starts")
	}
	return nil
}

// revisionOf returns the revision that the claim c on x named.
func (x *task) revisionOf(c *grant.Claim) uint64 {
	if c.Waiting() {
		return termsOf(c).revision
	}
	return x.terms.revision
}

// startRun resets x for a new run.
func (t *Table) startRun(x *task, revision uint64) {
	t.beforeChange(x.lock)
	x.attempts, x.revision = 0, max(x.revision, revision)
	t.rewrite(x, func() { x.text = "" })
}

// startNewestRevision grants x, which is not running, to the first live waiter with the highest
// revision, if that is higher than the task's. It reports whether it did.
func (t *Table) startNewestRevision(x *task) bool {
	if !x.mayHaveNewer {
		return false
	}
	x.mayHaveNewer = false
	var newest *grant.Claim
	revision := x.revision
	for w := x.lock.Waiters().First(); w != nil; w = w.Next() {
		if x.revisionOf(w) > revision && alive(w, t.Now()) {
			newest, revision = w, x.revisionOf(w)
		}
	}
	if newest == nil {
		return false
	}
	t.startRun(x, revision)
	t.grants.GrantManual(newest)
	t.dismissOutdated(x)
	return true
}

// dismissOutdated removes the waiters whose revision is lower than that of x.
func (t *Table) dismissOutdated(x *task) {
	t.dismiss(x, grant.Outdated, func(revision uint64) bool { return revision > 0 && revision < x.revision })
}

// dismiss removes the waiters of x whose revision matches, without spending their keys.
func (t *Table) dismiss(x *task, why grant.EndReason, matches func(revision uint64) bool) {
	for w, next := x.lock.Waiters().First(), (*grant.Claim)(nil); w != nil; w = next {
		if next = w.Next(); matches(x.revisionOf(w)) {
			t.grants.RemoveManual(w, why, false)
		}
	}
}
