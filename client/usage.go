package client

import (
	"net/url"
	"slices"
	"strconv"
	"sync"
)

// maxUsed is the largest usage that the server accepts.
const maxUsed = 1_000_000_000

// Used reports the actual usage of a rate limit. Call it before [Lease.Unlock], which sends the
// report even if the lease has been lost. Unused permits are refunded, and any excess is charged to
// the window and delays later requests.
//
// For a lease on several locks, call Used once for each rate limit and pass the lock's name. A
// later call for the same lock replaces the earlier one. Without a name, the report goes to the
// only lock that was acquired with a weight ([Take]) or, failing that, to the only rate limit.
//
// An invalid or ambiguous report makes Unlock return [ErrRefused]. The lock is still released.
func (l *Lease) Used(n int, name ...string) {
	lock, err := l.usageTarget(name)
	if err == nil && (n < 0 || n > maxUsed) {
		err = reject("usage of %q must be between 0 and %d, got %d", lock, maxUsed, n)
	}

	l.usage.mu.Lock()
	defer l.usage.mu.Unlock()
	if err != nil {
		l.usage.err = err
		return
	}

	l.usage.reports = slices.DeleteFunc(l.usage.reports, func(r usageReport) bool { return r.name == lock })
	l.usage.reports = append(l.usage.reports, usageReport{lock, n})
}

// usageTarget returns the lock that a usage report is about. names is the argument of Used.
func (l *Lease) usageTarget(names []string) (string, error) {
	if len(names) == 0 {
		names = l.names
		if len(names) > 1 {
			names = l.namesWhere(func(lock *grantedLock) bool { return lock.Take > 1 && !lock.isSemaphore() })
		}
		if len(names) == 0 {
			names = l.namesWhere(func(lock *grantedLock) bool { return lock.Per > 0 })
		}
	}
	if len(names) != 1 {
		return "", reject("the usage report is ambiguous: pass Used exactly one of the names %s", quoteNames(l.names))
	}

	switch i := slices.Index(l.names, names[0]); {
	case i < 0:
		return "", reject("cannot report usage of %.80q, which is not part of the lease", names[0])
	case l.locks[i].isSemaphore():
		return "", reject("cannot report usage of %q, which is a semaphore and not a rate limit", names[0])
	}
	return names[0], nil
}

func (l *Lease) namesWhere(match func(*grantedLock) bool) (names []string) {
	for i := range l.locks {
		if match(&l.locks[i]) {
			names = append(names, l.names[i])
		}
	}
	return names
}

// usage collects the reports of [Lease.Used] until the release.
type usage struct {
	mu      sync.Mutex // guards the fields below
	reports []usageReport
	err     error // why the most recent invalid report was dropped
}

type usageReport struct {
	name string
	used int
}

// addTo adds the reports to a release. The first one is about the lock in the request's path.
func (u *usage) addTo(req *request) {
	u.mu.Lock()
	defer u.mu.Unlock()

	for i, report := range u.reports {
		used := strconv.Itoa(report.used)
		if i == 0 {
			req.path = lockPath(report.name)
			req.query = "used=" + used
		} else {
			req.query += "&usage=" + used + ":" + url.QueryEscape(report.name)
		}
	}
}

// drain discards the reports. It returns whether there were any, and the error of an invalid one.
func (u *usage) drain() (reported bool, invalid error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	reported = len(u.reports) > 0
	u.reports = nil
	return reported, u.err
}
