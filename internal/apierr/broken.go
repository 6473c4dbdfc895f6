package apierr

import (
	"cmp"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// BrokenBy is who ended a hold by order, and why.
type BrokenBy struct{ By, Reason string }

// BrokenIn returns why the hold of the key was broken, or nil if it was not or that is forgotten.
func BrokenIn(t *locktable.Table, key locktable.Key) *BrokenBy {
	by, reason, ok := t.Broken(key)
	if !ok {
		return nil
	}
	return &BrokenBy{by, reason}
}

// Err is CodeBroken, with the reason.
func (b *BrokenBy) Err() error {
	r := New(CodeBroken, Sentence(brokenPrefix+" by "+cmp.Or(locktable.Spoken(b.By), "an operator")+": "+b.Reason))
	r.Broken = b
	return r
}

const brokenPrefix = "The lease was force-released"
