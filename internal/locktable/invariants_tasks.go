package locktable

// task checks one task and its claims.
func (c *checker) task(x *task) {
	c.must(CheckTaskName(c.t.settings, x.name()) == nil || len(x.name()) > int(c.t.settings.GetMaxName()), "task %q has an invalid name", x.name())
	c.text += x.textBytes()
	c.addUsageOf(accessTokenOf(c.t.taskInfo(x).Owner), quotaUsage{tasks: 1})
	c.must(x.status >= TaskOpen && x.status <= TaskUnknown, "task %q has an unknown status", x.name())
	c.must(x.terms.sane(), "task %q has invalid terms", x.name())
	c.must(x.terms.maxAttempts == 0 || x.attempts <= x.terms.maxAttempts, "task %q: %d attempts of %d", x.name(), x.attempts, x.terms.maxAttempts)
	c.must(x.token <= c.t.grants.LastToken(), "task %q: token %d of %d", x.name(), x.token, c.t.grants.LastToken())
	c.must(x.slotStart == 0 && x.slotEnd == 0 || x.slotStart >= 0 && x.slotStart < x.slotEnd, "task %q has an invalid slot", x.name())
	c.must(x.since >= 0 && x.since <= c.t.Now() && x.ended >= 0 && x.ended <= c.t.Now(), "task %q has times in the future", x.name())
	c.must(x.lastRun >= noRun && x.lastRun <= c.t.Now(), "task %q ran in the future", x.name())
	c.must(x.terms.revision <= x.revision && (x.revision == 0 || c.t.level >= 5 && x.revision <= MaxRevision), "task %q has an invalid revision", x.name())
	c.taskTimer(x)
	h := x.lock.Holders().First()
	c.must((x.status == TaskRunning) == (h != nil), "task %q: status %d, which does not match its claimant", x.name(), x.status)
	if h != nil {
		c.must(h.Token() == x.token && h.Since() == x.since, "task %q: a bad claim", x.name())
		c.must(x.owner == "" && x.metadata == "" && x.ended == 0 && x.attempts > 0, "task %q is running but has inconsistent fields", x.name())
		c.must(termsOf(h) == nil, "task %q: its claimant still has the terms of a waiter", x.name())
		c.must(h.Mode() == 0 && h.Options() == (Options{}), "task %q: its claim has a mode or lock delay", x.name())
	}
	c.taskWaiters(x)
}

func (m *taskTerms) sane() bool {
	return m.keep >= -1 && m.retryDelay >= 0 && m.atLeast >= 0 && max(m.keep, m.retryDelay, m.atLeast) <= maxDuration
}

func (c *checker) taskTimer(x *task) {
	toCome := x.at > c.t.Now() && x.at < Never
	c.must((x.seq != 0) == toCome && (x.seq != 0) == x.Armed(), "task %q: its timer does not match its deadline", x.name())
	switch {
	case x.status == TaskRunning:
		c.must(x.at == 0, "task %q is running but has a deadline", x.name())
	case x.over():
		c.must(x.at > c.t.Now(), "task %q is kept too long", x.name())
	default:
		c.must(x.at >= 0, "task %q has a negative deadline", x.name())
	}
}

func (c *checker) taskWaiters(x *task) {
	for w := x.lock.Waiters().First(); w != nil; w = w.Next() {
		c.must(termsOf(w) != nil && termsOf(w).sane(), "task %q: a waiter without terms", x.name())
		if terms := termsOf(w); terms != nil && terms.revision > 0 {
			c.must(terms.revision == x.revision || terms.revision > x.revision && x.status == TaskRunning,
				"task %q: a waiter is outdated, or should have started its run", x.name())
		}
		c.must(w.Mode() == 0 && w.Options() == (Options{}), "task %q: a waiter has a mode or lock delay", x.name())
	}
	n := x.lock.Waiters().Len()
	c.must(n == 0 || !x.over(), "task %q has ended but has %d waiters", x.name(), n)
	c.must(x.status != TaskOpen || x.at > c.t.Now() || x.firstEligible(c.t.Now()) == nil, "task %q: a waiter could claim it", x.name())
}
