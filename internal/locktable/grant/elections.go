package grant

// The table indexes the locks that have had a candidate, so that a listing finds a few elections
// among a million locks. A lock leaves the index only when it leaves the table. The index may
// therefore have locks for which Election is false, and a restored table need not have those.

// Campaigned calls visit in name order, starting at from, until visit returns false. It visits every
// lock that is an election, and may visit locks that were.
func (t *Table) Campaigned(from string, visit func(name string, lock *Lock) bool) {
	t.campaigned.Ascend(from, visit)
}

// indexCampaign must be called when the claim has joined the holders or waiters of its lock.
func (t *Table) indexCampaign(claim *Claim) {
	if claim.Candidate() && !claim.lock.isTask {
		t.campaigned.Set(claim.lock.name, claim.lock)
	}
}

// campaign checks that the lock is in the index if it must be.
func (c *checker) campaign(lock *Lock) {
	indexed, isIndexed := c.t.campaigned.Get(lock.name)
	if isIndexed {
		c.campaigned++
	}
	c.must(indexed == lock || (!isIndexed && !lock.Election()), "its entry in the index of elections is wrong")
}
