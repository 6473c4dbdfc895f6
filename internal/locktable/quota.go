package locktable

import (
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// quotaUsage is what the clients of one access token use.
type quotaUsage struct {
	claims   int // leases and waiters, counting a set once per lock
	holds    int // the leases among them
	idle     int // idle locks; see chargedTo
	sessions int
	tasks    int // task records
}

// accessTokenOf returns the name of the access token in a verified owner, or "".
func accessTokenOf(verifiedOwner string) string {
	identity, _ := SplitOwner(verifiedOwner)
	name, _, _ := strings.Cut(identity, " ")
	return name
}

// addUsage adds delta to the usage of the access token in a verified owner.
func (u *counters) addUsage(verifiedOwner string, delta quotaUsage) {
	u.addUsageOf(accessTokenOf(verifiedOwner), delta)
}

// addUsageOf adds delta to the usage of the named access token, if there is one.
func (u *counters) addUsageOf(name string, delta quotaUsage) {
	if name == "" {
		return
	}
	q := u.usage[name]
	q = quotaUsage{q.claims + delta.claims, q.holds + delta.holds, q.idle + delta.idle, q.sessions + delta.sessions, q.tasks + delta.tasks}
	if q == (quotaUsage{}) {
		delete(u.usage, name)
	} else {
		u.usage[name] = q
	}
}

// quotaOf returns the access token in a verified owner, and its usage. The access token is nil, and
// so has no quotas, if it does not exist.
func (t *Table) quotaOf(verifiedOwner string) (*command.AccessToken, quotaUsage) {
	if name := accessTokenOf(verifiedOwner); name != "" {
		if i, known := t.access.find(name); known {
			return t.access.All[i], t.usage[name]
		}
	}
	return nil, quotaUsage{}
}

// checkQuota checks that the access token of r may add a claim for each of ws.
func (t *Table) checkQuota(r *grant.Request, ws []grant.LockRequest, waiting bool) *Outcome {
	a, q := t.quotaOf(r.Attrs.Owner)
	if a == nil {
		return nil
	}
	idle := q.idle
	for _, w := range ws {
		if w.Lock != nil && chargedTo(w.Lock) == a.GetName() {
			idle-- // the claim replaces the charge
		}
	}
	// A request that adds nothing is allowed even if the quota is exceeded.
	if limit, total := int(a.GetMaxLocks()), q.claims+idle+len(ws); limit > 0 && total > limit && total > q.claims+q.idle {
		return t.reject(ShareUsed, "", "access token %q holds or waits for %d locks and tasks and has %d idle rate limits or lock delays; its quota (max_locks) is %d",
			a.GetName(), q.claims, q.idle, limit)
	}
	if limit := int(a.GetMaxWaiting()); waiting && limit > 0 && q.claims-q.holds+len(ws) > limit {
		return t.reject(ShareUsed, "", "access token %q waits for %d locks and tasks; its quota (max_waiting) is %d", a.GetName(), q.claims-q.holds, limit)
	}
	return nil
}

// checkSessionQuota checks that the access token in a verified owner may open n more sessions.
func (t *Table) checkSessionQuota(verifiedOwner string, n int) *Outcome {
	if a, q := t.quotaOf(verifiedOwner); n > 0 && a.GetMaxSessions() > 0 && q.sessions+n > int(a.GetMaxSessions()) {
		return t.reject(ShareUsed, "", "access token %q has %d sessions; its quota (max_sessions) is %d", a.GetName(), q.sessions, a.GetMaxSessions())
	}
	return nil
}

// checkTaskQuota checks that the access token in a verified owner may create another task record.
func (t *Table) checkTaskQuota(verifiedOwner string) *Outcome {
	if a, q := t.quotaOf(verifiedOwner); a.GetMaxTasks() > 0 && q.tasks >= int(a.GetMaxTasks()) {
		return t.reject(ShareUsed, "", "access token %q has %d task records; its quota (max_tasks) is %d", a.GetName(), q.tasks, a.GetMaxTasks())
	}
	return nil
}

// chargedTo returns the access token that l counts against, or "". A lock is charged to its sponsor
// while only used permits or a lock delay keep it in the table.
func chargedTo(l *grant.Lock) string {
	if l.InUse() || l.Limited() || l.Taken() == 0 && l.BlockedUntil() == 0 {
		return ""
	}
	return l.Sponsor()
}

// sponsor makes the access token of c the sponsor of its lock.
func (t *Table) sponsor(c *grant.Claim) {
	if name := accessTokenOf(c.Owner()); t.level >= 5 && name != c.Lock().Sponsor() {
		t.grants.SetSponsor(c.Lock(), name)
		t.markUncharged(c.Lock())
	}
}

// uncharge suspends the charge for l, which is about to change, until the next call of recharge.
func (t *Table) uncharge(l *grant.Lock) {
	if l.Sponsor() != "" && !t.uncharged[l] {
		t.markUncharged(l)
		t.addUsageOf(chargedTo(l), quotaUsage{idle: -1})
	}
}

func (t *Table) markUncharged(l *grant.Lock) {
	if t.uncharged == nil {
		t.uncharged = map[*grant.Lock]bool{}
	}
	t.uncharged[l] = true
}

// recharge charges the locks that have changed according to their new state.
func (t *Table) recharge() {
	for l := range t.uncharged { // the order does not affect the sums
		t.addUsageOf(chargedTo(l), quotaUsage{idle: 1})
	}
	t.uncharged = nil
}
