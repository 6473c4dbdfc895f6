package locktable

import (
	"github.com/doubledutch-lock/doubledutch/internal/locktable/deadlock"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// MaxHeadStart is the longest head start.
const MaxHeadStart = 10 * 366 * day

// overtakes reports whether the head start of r may let the draft pass other waiters. If passing
// them could cause a deadlock, it drops the head start from r and returns false, so that the
// request is handled like any other.
//
// Overtaking can close a cycle even if the requester holds nothing: by waiting for several permits
// at the head of a queue, it can block a waiter that one of the holders needs.
func (t *Table) overtakes(draft *grant.Claim, r *grant.Request) bool {
	passes, related := false, false
	for m := range draft.Members() {
		related = related || t.grants.Related(m.Lock())
		passes = passes || related || m.Next() != nil
	}
	independent := !related && r.Session == nil && draft.SetSize() == 0 && draft.Lock().Waiters().Linked() == 0
	if passes && !independent && !deadlock.Completes(t.grants, draft) {
		r.HeadStart = 0
		return false
	}
	return passes
}
