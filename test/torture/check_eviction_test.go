//go:build linux && torture

package torture

import (
	"net/http"
	"slices"
)

// checkEvictions (S16) checks the rules of a stopping lease: a force-release never ends a lease at
// once, no renewal succeeds after it, and the lock passes on no sooner than the holder's release or
// the expiry, and not later than that release.
func checkEvictions(known *historyIndex, v *violations) {
	requests := map[eviction][]*op{}
	for _, o := range known.ops {
		if o.Kind != forceRelease {
			continue
		}
		requests[o.Eviction] = append(requests[o.Eviction], o)
		if o.Status == http.StatusOK {
			v.add("S16", "a force-release has ended the lease with fencing token %d at once: %v", o.Eviction.Token, o)
		}
	}

	for lock, leases := range known.leasesByLock() {
		for i, l := range leases {
			sent, acknowledged := firstEviction(requests[eviction{lock, l.token()}])
			checkEvictedLease(known, l, sent, acknowledged, v)

			if acknowledged >= l.end() || i+1 == len(leases) {
				continue
			}
			v.count(stoppedLeases)
			if next := leases[i+1].granted[0]; next.Return < l.end() {
				v.add("S16", "%s could work under its stopping lease until %s: %v", l.owner, at(l.end()), next)
			}
		}
	}
}

// firstEviction returns when a force-release that may have taken effect was first sent, and when
// one was first acknowledged. Each is never if it did not happen.
func firstEviction(requests []*op) (sent, acknowledged int64) {
	sent, acknowledged = never, never
	for _, o := range requests {
		if o.outcome() != failed {
			sent = min(sent, o.Call)
		}
		if o.outcome() == done {
			acknowledged = min(acknowledged, o.Return)
		}
	}
	return sent, acknowledged
}

// checkEvictedLease checks the responses to the holder of l against the times of firstEviction.
func checkEvictedLease(known *historyIndex, l *keyHistory, sent, acknowledged int64, v *violations) {
	for _, o := range l.ops {
		switch {
		case o.Code == "broken" && o.Return < sent:
			v.add("S4", "no force-release had named the lease of %s: %v", l.owner, o)
		case o.Kind == renew && o.outcome() == done && o.Call > acknowledged:
			v.add("S16", "a lease was renewed after its force-release at %s: %v", at(acknowledged), o)
		case o.Kind == release && o.Code == "broken":
			showsLease := func(later *op) bool { return later.Call > o.Return && later.HolderToken == l.token() }
			if slices.ContainsFunc(known.locks[l.lock], showsLease) {
				v.add("S16", "a stopping lease still held its lock after %v", o)
			}
		}
	}
}
