package locktable

import "fmt"

// chkPools is the checker's state for pools.

type chkPools struct {
	needed    map[Key]int     // number of locks that a key needs; 0 means all
	settling  map[Key]int     // locks due to each key that left a queue in this entry
	loose     map[string]bool // sessions granted a pool lock while waiting for another lock
	poolWaits int
}

// withdrawn records that a key has left the queue of one lock of its pool.
func (hc *historyChecker) withdrawn(e Event) error {
	me := chkKey{e.Key, e.Lock}
	p := hc.place[me]
	if p == nil || p.needed == 0 {
		return fmt.Errorf("the key was not waiting for a pool")
	}
	if e.Reason != "" { // the limit became too low, and the pool keeps waiting for its other locks
		hc.unqueue(me)
		for other, q := range hc.place {
			if other.key == e.Key {
				q.set--
			}
		}
		return nil
	}
	if _, known := hc.settling[e.Key]; !known {
		hc.settling[e.Key] = p.needed
		hc.poolWaits++
		for other, q := range hc.place {
			if p.session != "" && q.session == p.session && other.key != e.Key {
				hc.loose[p.session] = true
			}
		}
	}
	hc.unqueue(me)
	return nil
}

// ofPool counts the lease me if it belongs to a pool request.
func (hc *historyChecker) ofPool(me chkKey) {
	if _, ok := hc.settling[me.key]; ok {
		hc.settling[me.key]--
	}
}

// settledPools checks that each key that left a queue got exactly the number of locks it needed.
func (hc *historyChecker) settledPools() error {
	for k := range hc.settling {
		if err := hc.settledPool(k); err != nil {
			return err
		}
	}
	return nil
}

func (hc *historyChecker) settledPool(k Key) error {
	if missing := hc.settling[k]; missing != 0 {
		return fmt.Errorf("a pool lacks %d locks", missing)
	}
	delete(hc.settling, k)
	return nil
}

// mayDeadlock reports whether a session that got a pool lock while waiting for another lock still
// has claims. Deadlock detection cannot predict which pool lock is granted, so a deadlock is
// possible.
func (hc *historyChecker) mayDeadlock() bool {
	for _, h := range hc.live {
		if hc.loose[h.session] {
			return true
		}
	}
	return false
}
