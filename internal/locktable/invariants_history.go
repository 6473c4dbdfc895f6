package locktable

func (c *checker) history() {
	h, now := &c.t.past, c.t.Now()
	n, text, last := 0, uint64(0), Time(0)
	of := make(map[*lockHistory]*lockHistory, len(h.byLock)) // recomputed
	for i, p := range h.list {
		c.must(i > 0 || p.dropped == 0, "the oldest past lease was dropped")
		if p.dropped != 0 {
			continue
		}
		n++
		text += p.textBytes()
		c.of = p.name
		c.mustOf(p.name != "" && p.token > 0 && p.token <= c.t.grants.LastToken(), "a past lease without a name, or with an invalid token")
		c.mustOf(p.since >= 0 && p.since <= p.ended && p.ended <= now && p.ended >= last && p.waited >= 0, "a past lease at an invalid time")
		c.mustOf(p.slots == 0 || Mode(p.mode) == Exclusive, "a past lease of a shared permit")
		last = p.ended
		l := of[p.lock]
		if l == nil {
			c.mustOf(p.lock != nil && p.lock == h.byLock[p.name], "its past leases are not in the index")
			l = &lockHistory{oldest: p}
			of[p.lock] = l
		} else {
			c.mustOf(l.newest.next == p && l.oldest.name == p.name, "its past leases are not linked")
		}
		l.newest = p
		l.n++
		l.micros += p.micros()
	}
	c.must(n == h.n && text == h.text, "%d past leases with %d bytes of text, counted as %d with %d", n, text, h.n, h.text)
	c.must(n <= MaxHistory(c.t.settings) && text <= historyTextLimit(c.t.settings), "%d past leases with %d bytes of text are too many", n, text)
	c.must(n == 0 || h.list[0].ended.Add(HistoryRetention(c.t.settings)) > now, "a past lease is too old")
	c.must(len(h.list) <= 2*n+1024, "%d past leases are kept for %d", len(h.list), n)
	c.must(len(of) == len(h.byLock), "%d locks with past leases, %d in the index", len(of), len(h.byLock))
	for have, l := range of {
		c.of = l.oldest.name
		c.mustOf(have != nil && *have == *l, "its past leases are not those of the index")
	}
}

// broken checks that the broken keys are a subsequence of the spent keys.
func (c *checker) broken() {
	b, s := &c.t.spent.broken, &c.t.spent
	text, i := uint64(0), 0
	for _, k := range b.list {
		text += k.textBytes()
		c.must(b.index[k.key] == k.cause, "a broken key is not in the index")
		for i < s.n {
			one := s.slice(i, 1)[0]
			if i++; one == (spentKey{k.key, k.at}) {
				i--
				break
			}
		}
		c.must(i < s.n, "a broken key is not spent, or has another time")
		i++
	}
	c.must(len(b.index) == len(b.list) && text == b.text, "%d broken keys, %d in the index", len(b.list), len(b.index))
	c.must(b.text <= historyTextLimit(c.t.settings), "%d bytes of reasons are too many", b.text)
}
