package locktable

import (
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// share counts the claims of all clients with one token: how many locks and tasks they hold or wait for, and how many of these they hold.
type share struct{ claims, holds int }

// accessTokenOf returns the name of the token in an owner with an identity, or "".
func accessTokenOf(verifiedOwner string) string {
	identity, _ := SplitOwner(verifiedOwner)
	name, _, _ := strings.Cut(identity, " ")
	return name
}

// lockCount is how many locks c is on, with all of its set.
func lockCount(c *grant.Claim) int { return max(1, c.SetSize()) }

// addUsage adds to the share of the token of c.
func (t *Table) addUsage(c *grant.Claim, claims, holds int) {
	name := accessTokenOf(c.Owner())
	if name == "" {
		return
	}
	s := t.shares[name]
	s.claims += claims
	s.holds += holds
	if s == (share{}) {
		delete(t.shares, name)
		return
	}
	if t.shares == nil {
		t.shares = make(map[string]share)
	}
	t.shares[name] = s
}

// exceedsQuota reports whether so many more claims are more than the token of their owner allows.
func (t *Table) exceedsQuota(owner string, more int, wait bool) bool {
	name := accessTokenOf(owner)
	if name == "" {
		return false
	}
	i, known := t.access.find(name)
	if !known {
		return false
	}
	a, s := t.access.All[i], t.shares[name]
	return a.GetMaxLocks() > 0 && s.claims+more > int(a.GetMaxLocks()) ||
		wait && a.GetMaxWaiting() > 0 && s.claims-s.holds+more > int(a.GetMaxWaiting())
}
