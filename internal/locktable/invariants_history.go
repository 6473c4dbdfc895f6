package locktable

func (c *checker) history() {
	h, now := &c.t.past, c.t.Now()
	n, text, last := 0, uint64(0), Time(0)
	of := make(map[*lockHistory]*lockHistory, len(h.byLock)) // as they should be
	for i, p := range h.list {
		c.must(i > 0 || p.dropped == 0, "the oldest past hold was dropped")
		if p.dropped != 0 {
			continue
		}
		n++
		text += p.textBytes()
		c.of = p.name
		c.mustOf(p.name != "" && p.token > 0 && p.token <= c.t.grants.LastToken(), "a past hold of nothing, or with an impossible token")
		c.mustOf(p.since >= 0 && p.since <= p.ended && p.ended <= now && p.ended >= last && p.waited >= 0, "a past hold at an impossible time")
		c.mustOf(p.slots == 0 || Mode(p.mode) == Exclusive, "a past hold of a shared permit")
		last = p.ended
		l := of[p.lock]
		if l == nil {
			c.mustOf(p.lock != nil && p.lock == h.byLock[p.name], "its past holds are not in the index")
			l = &lockHistory{oldest: p}
			of[p.lock] = l
		} else {
			c.mustOf(l.newest.next == p && l.oldest.name == p.name, "its past holds are not linked")
		}
		l.newest = p
		l.n++
		l.micros += p.micros()
	}
	c.must(n == h.n && text == h.text, "%d past holds with %d bytes of text, counted as %d with %d", n, text, h.n, h.text)
	c.must(n <= MaxHistory(c.t.settings) && text <= historyTextLimit(c.t.settings), "%d past holds with %d bytes of text are too many", n, text)
	c.must(n == 0 || h.list[0].ended.Add(HistoryRetention(c.t.settings)) > now, "a past hold is too old")
	c.must(len(h.list) <= 2*n+1024, "%d past holds are kept for %d", len(h.list), n)
	c.must(len(of) == len(h.byLock), "%d locks with past holds, %d in the index", len(of), len(h.byLock))
	for have, l := range of {
		c.of = l.oldest.name
		c.mustOf(have != nil && *have == *l, "its past holds are not those of the index")
	}
}

// broken checks that the broken keys are some of the spent keys, in the same order.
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
		c.must(i < s.n, "a broken key is not spent, or at another time")
		i++
	}
	c.must(len(b.index) == len(b.list) && text == b.text, "%d broken keys, %d in the index", len(b.list), len(b.index))
	c.must(b.text <= historyTextLimit(c.t.settings), "%d bytes of reasons are too many", b.text)
}
