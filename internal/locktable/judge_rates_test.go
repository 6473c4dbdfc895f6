package locktable

import (
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// How the judge looks at rates: over any time as long as that of the rate, no more permits are granted than there are.

type jRate struct {
	per  time.Duration
	uses []jUse
}

type jUse struct {
	key   Key
	token uint64
	at    Time
	n     uint64
}

// atATime is p as it counts among those who hold the lock at the same time: permits of a rate do not.
func atATime(p Permits) Permits {
	if p.Per > 0 {
		return Permits{Per: p.Per}
	}
	return p
}

func (j *judge) rated(e Event) error {
	if e.Permits.Per == 0 {
		delete(j.rates, e.Lock)
		return nil
	}
	if j.rates == nil {
		j.rates = map[string]*jRate{}
	}
	r := j.rates[e.Lock]
	if r == nil || r.per != e.Permits.Per {
		r = &jRate{per: e.Permits.Per}
		j.rates[e.Lock] = r
	}
	r.uses = append(r.uses, jUse{e.Key, e.Token, j.now, uint64(e.Permits.Take)})
	sum := uint64(0)
	for _, u := range r.uses {
		if u.at.Add(r.per) > j.now {
			sum += u.n
		}
	}
	if sum > uint64(e.Slots) {
		return fmt.Errorf("S1: %q granted %d permits within %s, and has %d", e.Lock, sum, r.per, e.Slots)
	}
	j.rateGrants++
	return nil
}

// reallyUsed notes how many permits were used of the hold that has ended.
func (j *judge) reallyUsed(e Event, cmds []*command.Command, takenBack bool) {
	r := j.rates[e.Lock]
	if r == nil {
		return
	}
	for i := range r.uses {
		u := &r.uses[i]
		if u.token != e.Token {
			continue
		}
		if takenBack { // a release in the same entry may have found nothing any more
			u.n = 0
			continue
		}
		for _, c := range cmds {
			if x := c.GetRelease(); x.GetKey() == e.Key.Reveal() {
				u.lower(x, e.Lock)
			}
		}
	}
}

// lower applies a usage report that may be for lock. The judge tracks a lower bound of the usage.
func (u *jUse) lower(r *command.Release, lock string) {
	if r.Used != nil {
		u.n = min(u.n, uint64(r.GetUsed()))
	}
	for _, x := range r.GetUsage() {
		if x.GetName() == lock {
			u.n = min(u.n, uint64(x.GetUsed()))
		}
	}
}

// lateUsage applies a usage report to the earlier leases of its key.
func (j *judge) lateUsage(r *command.Release) {
	for lock, rate := range j.rates {
		for i := range rate.uses {
			if u := &rate.uses[i]; u.key.Reveal() == r.GetKey() {
				u.lower(r, lock)
			}
		}
	}
}
