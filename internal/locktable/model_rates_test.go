package locktable

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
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
	from    Time
	permits uint64
}

// rate returns the lock's rate limit, or nil.
func (m *model) rate(lock string) *mRate {
	for _, rate := range m.rates {
		users := len(m.holders(lock)) + len(m.waiters(lock))
		if rate.lock == lock && (m.endless || users > 0 || len(rate.uses) > 0 || m.limit(lock) > 0) {
			return rate
		}
	}
	return nil
}

// kind returns a lock's slot count and window, and whether other values would be a mismatch.
func (m *model) kind(lock string) (slots uint32, per time.Duration, fixed bool) {
	if rate := m.rate(lock); rate != nil {
		return rate.slots, rate.per, true
	}
	for _, claim := range append(m.holders(lock), m.waiters(lock)...) {
		return claim.slots, 0, true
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
		rate := m.rates[i]
		rate.slots = slots
		rate.per = per
		m.expireUses(rate)
		for _, claim := range m.claims {
			if claim.lock == lock {
				claim.per = per
			}
		}
	}
}

// fixKind lets the new claim determine its lock's kind, if that is still open.
func (m *model) fixKind(claim *mClaim) {
	if limit := m.openLimit(claim.lock); limit != nil {
		limit.open = false
		limit.slots = claim.slots
		limit.per = claim.per
		m.setRate(claim.lock, claim.slots, claim.per)
	}
	if _, _, fixed := m.kind(claim.lock); !fixed {
		m.setRate(claim.lock, claim.slots, claim.per)
	}
}

func (r *mRate) next() Time { return r.uses[0].from.Add(r.per) }

// expireUses frees the permits whose window has passed.
func (m *model) expireUses(rate *mRate) {
	rate.uses = slices.DeleteFunc(rate.uses, func(u mUse) bool { return u.from.Add(rate.per) <= m.now })
}

func (m *model) returnPermits(rate *mRate) {
	m.expireUses(rate)
	m.serve(rate.lock)
}

// use charges the claim's permits to its rate limit. They count from the end of the current bucket,
// which is 1/1000 of the window.
func (m *model) use(claim *mClaim) {
	if claim.per == 0 || m.endless {
		return
	}

	part := Time(claim.per / 1000)
	claim.from = m.now
	for claim.from%part != 0 {
		claim.from += part - claim.from%part
	}

	rate := m.rate(claim.lock)
	i := slices.IndexFunc(rate.uses, func(u mUse) bool { return u.from >= claim.from })
	if i < 0 {
		i = len(rate.uses)
	}
	if i == len(rate.uses) || rate.uses[i].from != claim.from {
		rate.uses = slices.Insert(rate.uses, i, mUse{from: claim.from})
	}
	rate.uses[i].permits += uint64(claim.take)
}

// applyUsage corrects the usage of a lease to the given number of permits.
func (m *model) applyUsage(claim *mClaim, used uint32) {
	rate := m.rate(claim.lock)
	if rate == nil || !claim.held {
		return
	}

	for i, use := range rate.uses {
		if use.from == claim.from {
			rate.uses[i].permits = use.permits - uint64(claim.take) + uint64(used)
		}
	}
	rate.uses = slices.DeleteFunc(rate.uses, func(u mUse) bool { return u.permits == 0 })
}

// expectRate estimates the wait until need permits have been available.
func (m *model) expectRate(rate *mRate, need int) time.Duration {
	var wait time.Duration
	for need > int(rate.slots) {
		need -= int(rate.slots)
		wait += rate.per
	}

	left := slices.Clone(rate.uses)
	taken := int(m.taken(rate.lock))
	var first time.Duration
	for taken+need > int(rate.slots) {
		taken -= int(left[0].permits)
		first = left[0].from.Add(rate.per).Sub(m.now)
		left = left[1:]
	}

	wait += first
	if block := m.block(rate.lock); block != nil {
		wait = max(wait, block.until.Sub(m.now))
	}
	return wait
}

// usage returns the usage that cmd reports by lock name, or false if cmd is invalid. claim is nil
// if the key has no claim.
func (m *model) usage(cmd *command.Release, claim *mClaim) (map[string]uint32, bool) {
	used := map[string]uint32{}
	for _, usage := range cmd.GetUsage() {
		if _, twice := used[usage.GetName()]; twice ||
			len(cmd.GetUsage()) > int(mOr(m.settings.GetMaxSet(), 64)) ||
			claim != nil && claim.held && !slices.Contains(claim.locks(), usage.GetName()) {
			return nil, false
		}
		used[usage.GetName()] = usage.GetUsed()
	}

	var rates []string
	switch {
	case cmd.Used == nil, claim != nil && !claim.held, claim == nil && len(m.receipts) == 0:
		return used, true
	case claim != nil:
		for _, member := range claim.all() {
			if member.per > 0 {
				rates = append(rates, member.lock)
			}
		}
	case cmd.GetName() != "" &&
		(!m.known(cmd.GetName()) ||
			slices.ContainsFunc(m.rates, func(r *mRate) bool { return r.lock == cmd.GetName() })):
		rates = []string{cmd.GetName()}
	default:
		for _, receipt := range m.receipts {
			if receipt.key == cmd.GetKey() {
				rates = append(rates, receipt.lock)
			}
		}
	}

	if slices.Contains(rates, cmd.GetName()) ||
		m.level < legacy.VersionNamedUsage && cmd.GetName() != "" {
		rates = []string{cmd.GetName()}
	}
	for _, lock := range rates {
		if _, twice := used[lock]; twice {
			return nil, false
		}
		used[lock] = cmd.GetUsed()
	}
	return used, len(rates) < 2 || m.level < legacy.VersionNamedUsage
}

// mReceipt is a lost lease on a rate limit.
type mReceipt struct {
	*mClaim
	window uint64
	until  Time
}

func (m *model) issueReceipt(claim *mClaim) {
	if m.level < legacy.VersionReceipts || claim.per == 0 || claim.from < 0 {
		return
	}

	m.receipts = slices.DeleteFunc(m.receipts, func(r mReceipt) bool {
		return r.key == claim.key && r.lock == claim.lock
	})
	window := m.rates[slices.IndexFunc(m.rates, func(r *mRate) bool { return r.lock == claim.lock })].seq
	m.receipts = append(m.receipts, mReceipt{claim, window, claim.from.Add(claim.per)})
	m.pruneReceipts()
}

func (m *model) pruneReceipts() {
	m.receipts = slices.DeleteFunc(m.receipts, func(r mReceipt) bool { return r.until <= m.now })
	slices.SortFunc(m.receipts, func(a, b mReceipt) int {
		return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.key+a.lock, b.key+b.lock))
	})
	m.receipts = m.receipts[:min(len(m.receipts), int(m.settings.GetMaxSpent()))]
}

// redeem applies late usage to the receipts of a key, and returns 1 if any of it counted.
func (m *model) redeem(key string, used map[string]uint32) (recorded int) {
	var touched []string
	for _, receipt := range m.receipts {
		permits, reported := used[receipt.lock]
		rate := m.rate(receipt.lock)
		if receipt.key == key && reported && rate != nil && rate.seq == receipt.window {
			if slices.ContainsFunc(rate.uses, func(u mUse) bool { return u.from == receipt.from }) {
				recorded = 1
			}
			m.applyUsage(receipt.mClaim, permits)
			touched = append(touched, receipt.lock)
		}
	}

	m.receipts = slices.DeleteFunc(m.receipts, func(r mReceipt) bool { return r.key == key })
	slices.Sort(touched)
	m.serve(touched...)
	return recorded
}

func (m *model) resetLock(cmd *command.ResetLock) Outcome {
	if !cmd.GetPrefix() && !m.okName(cmd.GetName()) {
		return mInvalid
	}

	var names []string
	for _, rate := range m.rates {
		if m.rate(rate.lock) != nil {
			names = append(names, rate.lock)
		}
	}

	for _, block := range m.blocks {
		if cmd.GetLockDelay() {
			names = append(names, block.lock)
		}
	}

	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		return name != cmd.GetName() && !(cmd.GetPrefix() && strings.HasPrefix(name, cmd.GetName()))
	})

	if len(names) == 0 && !cmd.GetPrefix() {
		return Outcome{Code: NotHeld}
	}

	for _, name := range names {
		m.events = append(m.events, Event{Kind: EventReset, Lock: name})
		if i := slices.IndexFunc(m.rates, func(r *mRate) bool { return r.lock == name }); i >= 0 {
			m.rates[i].uses = nil
			m.rates[i].seq = m.nextSeq()
			for _, claim := range m.holders(name) {
				claim.from = -1
			}
		}
		m.blocks = slices.DeleteFunc(m.blocks, func(b *mBlock) bool {
			return b.lock == name && cmd.GetLockDelay()
		})
	}
	m.serve(names...)
	return Outcome{Code: Done, Released: len(names)}
}
