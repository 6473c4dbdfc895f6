package locktable

import "fmt"

// How the judge looks at pools.

type jPools struct {
	enough    map[Key]int     // how many locks of its set a key waits for; 0: all
	settling  map[Key]int     // keys that left some of their queues in this entry, and how many locks they must get for it
	loose     map[string]bool // sessions that got a lock of a pool while they waited for something else
	poolWaits int
}

// withdrawn notes that a key has left the queue of one lock of its pool.
func (j *judge) withdrawn(e Event) error {
	me := jKey{e.Key, e.Lock}
	p := j.place[me]
	if p == nil || p.enough == 0 {
		return fmt.Errorf("it had no place for a pool")
	}
	if e.Reason != "" { // the limit became too low, and the pool keeps waiting for its other locks
		j.unqueue(me)
		for other, q := range j.place {
			if other.key == e.Key {
				q.set--
			}
		}
		return nil
	}
	if _, known := j.settling[e.Key]; !known {
		j.settling[e.Key] = p.enough
		j.poolWaits++
		for other, q := range j.place {
			if p.session != "" && q.session == p.session && other.key != e.Key {
				j.loose[p.session] = true
			}
		}
	}
	j.unqueue(me)
	return nil
}

// ofPool counts the hold me, if it is one of a pool.
func (j *judge) ofPool(me jKey) {
	if _, ok := j.settling[me.key]; ok {
		j.settling[me.key]--
	}
}

// settledPools checks that whoever left a queue for it got as many locks as were enough, and no more.
func (j *judge) settledPools() error {
	for k, missing := range j.settling {
		if missing != 0 {
			return fmt.Errorf("a pool lacks %d locks", missing)
		}
		delete(j.settling, k)
	}
	return nil
}

// isLoose tells whether a session has anything that got the lock of a pool while it waited for something else: nobody could know which lock
// it would be, so that there may be a deadlock.
func (j *judge) isLoose() bool {
	for _, h := range j.live {
		if j.loose[h.session] {
			return true
		}
	}
	return false
}
