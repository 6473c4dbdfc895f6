package locktable

import (
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file remembers when each paused limit was paused, so that a forgotten pause can be reported.

// recordPause must be called after the limit of the lock was set or removed. A limit that was paused
// already keeps its time.
func (t *Table) recordPause(lock *grant.Lock) {
	if !lock.Paused() || t.level < legacy.VersionPauseTimes {
		delete(t.pausedAt, lock)
	} else if _, known := t.pausedAt[lock]; !known {
		t.pausedAt[lock] = t.Now()
	}
}

// recordEarlierPauses counts the pauses that began below legacy.VersionPauseTimes from now.
func (t *Table) recordEarlierPauses() {
	t.limited.Scan(func(_ string, lock *grant.Lock) bool {
		if lock.Paused() {
			t.beforeChange(lock)
			t.pausedAt[lock] = t.Now()
		}
		return true
	})
}

// PausedSince returns when the limit of a lock was paused. It returns false if the lock is not
// paused, or the cluster version is below legacy.VersionPauseTimes.
func (t *Table) PausedSince(name string) (Time, bool) {
	since, known := t.pausedAt[t.grants.Lock(name)]
	return since, known
}

// restorePause restores the time at which the limit of the lock was paused.
func (r *restorer) restorePause(lock *grant.Lock, since Time) error {
	if lock.Paused() && r.table.level >= legacy.VersionPauseTimes {
		r.table.pausedAt[lock] = since
	} else if since != 0 {
		return badSnapshot("a lock has the time of a pause, but is not paused or is older than such times")
	}
	return nil
}

// pause checks the time at which the limit of the lock was paused.
func (c *checker) pause(lock *grant.Lock) {
	if !lock.Paused() || c.t.level < legacy.VersionPauseTimes {
		return
	}
	c.pauses++
	since, known := c.t.pausedAt[lock]
	c.mustOf(known && since >= 0 && since <= c.t.Now(), "its pause has an invalid time")
}
