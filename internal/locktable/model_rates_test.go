package locktable

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// mRates is the model's state for rate limits. Each permit counts until its window has passed.

type mRates struct {
	rates   []*mRate // of locks whose kind is fixed
	endless bool     // treat all permits as returned, for deadlock detection
}

type mRate struct {
	lock  string
	slots uint32
	per   time.Duration
	seq   uint64
	uses  []mUse // sorted by time, with equal times merged
}

type mUse struct {
	from Time
	n    uint64
}

// rate returns the lock's rate limit, or nil.
func (m *model) rate(lock string) *mRate {
	for _, r := range m.rates {
		users := len(m.holders(lock)) + len(m.waiters(lock))
		if r.lock == lock && (m.endless || users > 0 || len(r.uses) > 0 || m.limit(lock) > 0) {
			return r
		}
	}
	return nil
}

// kind returns a lock's slot count and window, and whether other values would be a mismatch.
func (m *model) kind(lock string) (slots uint32, per time.Duration, fixed bool) {
	if r := m.rate(lock); r != nil {
		return r.slots, r.per, true
	}
	for _, c := range append(m.holders(lock), m.waiters(lock)...) {
		return c.slots, 0, true
	}
	return m.limit(lock), 0, m.limit(lock) > 0
}

// known reports whether the lock has any state.
func (m *model) known(lock string) bool {
	_, _, fixed := m.kind(lock)
	return fixed || m.block(lock) != nil
}

// setRate sets or removes the lock's rate limit.
func (m *model) setRate(lock string, slots uint32, per time.Duration) {
	if !m.known(lock) {
		// left over from an earlier lock
		m.rates = slices.DeleteFunc(m.rates, func(r *mRate) bool { return r.lock == lock })
	}
	i := slices.IndexFunc(m.rates, func(r *mRate) bool { return r.lock == lock })
	switch {
	case i < 0 && per > 0:
		m.rates = append(m.rates, &mRate{lock: lock, slots: slots, per: per, seq: m.nextSeq()})
	case i >= 0 && per == 0:
		m.rates = slices.Delete(m.rates, i, i+1)
	case i >= 0:
		r := m.rates[i]
		r.slots, r.per = slots, per
		m.expireUses(r)
		for _, c := range m.claims {
			if c.lock == lock {
				c.per = per
			}
		}
	}
}

// fixKind lets the new claim c determine its lock's kind, if that is still open.
func (m *model) fixKind(c *mClaim) {
	if _, _, fixed := m.kind(c.lock); !fixed {
		m.setRate(c.lock, c.slots, c.per)
	}
}

func (r *mRate) next() Time { return r.uses[0].from.Add(r.per) }

// expireUses frees the permits whose window has passed.
func (m *model) expireUses(r *mRate) {
	r.uses = slices.DeleteFunc(r.uses, func(u mUse) bool { return u.from.Add(r.per) <= m.now })
}

func (m *model) returnPermits(r *mRate) {
	m.expireUses(r)
	m.serve(r.lock)
}

// use charges c's permits to its rate limit. They count from the end of the current bucket, which
// is 1/1000 of the window.
func (m *model) use(c *mClaim) {
	if c.per == 0 || m.endless {
		return
	}
	part := Time(c.per / 1000)
	c.from = m.now
	for c.from%part != 0 {
		c.from += part - c.from%part
	}
	r := m.rate(c.lock)
	i := slices.IndexFunc(r.uses, func(u mUse) bool { return u.from >= c.from })
	if i < 0 {
		i = len(r.uses)
	}
	if i == len(r.uses) || r.uses[i].from != c.from {
		r.uses = slices.Insert(r.uses, i, mUse{from: c.from})
	}
	r.uses[i].n += uint64(c.take)
}

// applyUsage corrects the usage of the lease c to n permits.
func (m *model) applyUsage(c *mClaim, n uint32) {
	r := m.rate(c.lock)
	if r == nil || !c.held {
		return
	}
	for i, u := range r.uses {
		if u.from == c.from {
			r.uses[i].n = u.n - uint64(c.take) + uint64(n)
		}
	}
	r.uses = slices.DeleteFunc(r.uses, func(u mUse) bool { return u.n == 0 })
}

// expectRate estimates the wait until need permits have been available.
func (m *model) expectRate(r *mRate, need int) time.Duration {
	var wait time.Duration
	for need > int(r.slots) {
		need -= int(r.slots)
		wait += r.per
	}
	left := slices.Clone(r.uses)
	taken := int(m.taken(r.lock))
	var first time.Duration
	for taken+need > int(r.slots) {
		taken -= int(left[0].n)
		first = left[0].from.Add(r.per).Sub(m.now)
		left = left[1:]
	}
	wait += first
	if b := m.block(r.lock); b != nil {
		wait = max(wait, b.until.Sub(m.now))
	}
	return wait
}

// usage returns the usage that r reports by lock name, or false if r is invalid. c is nil if the
// key has no claim.
func (m *model) usage(r *command.Release, c *mClaim) (map[string]uint32, bool) {
	used := map[string]uint32{}
	for _, u := range r.GetUsage() {
		if _, twice := used[u.GetName()]; twice || len(r.GetUsage()) > int(mOr(m.settings.GetMaxSet(), 64)) ||
			c != nil && c.held && !slices.Contains(c.locks(), u.GetName()) {
			return nil, false
		}
		used[u.GetName()] = u.GetUsed()
	}
	var rates []string
	switch {
	case r.Used == nil, c != nil && !c.held, c == nil && len(m.receipts) == 0:
		return used, true
	case c != nil:
		for _, x := range c.all() {
			if x.per > 0 {
				rates = append(rates, x.lock)
			}
		}
	case r.GetName() != "" && (!m.known(r.GetName()) || slices.ContainsFunc(m.rates, func(x *mRate) bool { return x.lock == r.GetName() })):
		rates = []string{r.GetName()}
	default:
		for _, p := range m.receipts {
			if p.key == r.GetKey() {
				rates = append(rates, p.lock)
			}
		}
	}
	if slices.Contains(rates, r.GetName()) || m.level < 5 && r.GetName() != "" {
		rates = []string{r.GetName()}
	}
	for _, lock := range rates {
		if _, twice := used[lock]; twice {
			return nil, false
		}
		used[lock] = r.GetUsed()
	}
	return used, len(rates) < 2 || m.level < 5
}

// mReceipt is a lost lease on a rate limit.
type mReceipt struct {
	*mClaim
	window uint64
	until  Time
}

func (m *model) issueReceipt(c *mClaim) {
	if m.level < 5 || c.per == 0 || c.from < 0 {
		return
	}
	m.receipts = slices.DeleteFunc(m.receipts, func(p mReceipt) bool { return p.key == c.key && p.lock == c.lock })
	window := m.rates[slices.IndexFunc(m.rates, func(r *mRate) bool { return r.lock == c.lock })].seq
	m.receipts = append(m.receipts, mReceipt{c, window, c.from.Add(c.per)})
	m.pruneReceipts()
}

func (m *model) pruneReceipts() {
	m.receipts = slices.DeleteFunc(m.receipts, func(p mReceipt) bool { return p.until <= m.now })
	slices.SortFunc(m.receipts, func(a, b mReceipt) int {
		return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.key+a.lock, b.key+b.lock))
	})
	m.receipts = m.receipts[:min(len(m.receipts), int(m.settings.GetMaxSpent()))]
}

// redeem applies late usage to the receipts of a key, and returns 1 if any of it counted.
func (m *model) redeem(key string, used map[string]uint32) (recorded int) {
	var touched []string
	for _, p := range m.receipts {
		n, reported := used[p.lock]
		if r := m.rate(p.lock); p.key == key && reported && r != nil && r.seq == p.window {
			if slices.ContainsFunc(r.uses, func(u mUse) bool { return u.from == p.from }) {
				recorded = 1
			}
			m.applyUsage(p.mClaim, n)
			touched = append(touched, p.lock)
		}
	}
	m.receipts = slices.DeleteFunc(m.receipts, func(p mReceipt) bool { return p.key == key })
	slices.Sort(touched)
	m.serve(touched...)
	return recorded
}

func (m *model) resetLock(r *command.ResetLock) Outcome {
	if !r.GetPrefix() && !m.okName(r.GetName()) {
		return mInvalid
	}
	var names []string
	for _, x := range m.rates {
		if m.rate(x.lock) != nil {
			names = append(names, x.lock)
		}
	}
	for _, b := range m.blocks {
		if r.GetLockDelay() {
			names = append(names, b.lock)
		}
	}
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		return name != r.GetName() && !(r.GetPrefix() && strings.HasPrefix(name, r.GetName()))
	})
	if len(names) == 0 && !r.GetPrefix() {
		return Outcome{Code: NotHeld}
	}
	for _, name := range names {
		m.events = append(m.events, Event{Kind: EventReset, Lock: name})
		if i := slices.IndexFunc(m.rates, func(x *mRate) bool { return x.lock == name }); i >= 0 {
			m.rates[i].uses, m.rates[i].seq = nil, m.nextSeq()
			for _, c := range m.holders(name) {
				c.from = -1
			}
		}
		m.blocks = slices.DeleteFunc(m.blocks, func(b *mBlock) bool { return b.lock == name && r.GetLockDelay() })
	}
	m.serve(names...)
	return Outcome{Code: Done, Released: len(names)}
}
