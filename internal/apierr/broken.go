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
	r := New(CodeBroken, Sentence(brokenSentence+" by "+orOperator(b.By)+": "+b.Reason))
	r.Broken = b
	return r
}

const brokenSentence = "The hold of this key was ended"

// orOperator names who gave an order, in a sentence.
func orOperator(by string) string {
	return cmp.Or(locktable.Spoken(by), "an operator")
}

// brokenDetail is the sentence for an outcome Broken.
func brokenDetail(out *locktable.Outcome) string {
	if out.Detail == "" {
		return outcomes[locktable.Broken].Detail
	}
	return Sentence(brokenSentence + " " + out.Detail)
}
