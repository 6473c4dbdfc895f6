package redis

import (
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// isAuxKey reports whether a key is one that a library keeps next to a lock: a marker (markers.go) or
// a signal list (signals.go).
func isAuxKey(name string) bool { return isMarker(name) || isSignal(name) }

// auxKeys is what one node knows about auxiliary keys. A client that moves to another node finds none
// of it there, so no change to a lock may depend on it.
type auxKeys struct {
	mu     sync.Mutex // guards byName
	byName map[string]auxKey
}

// auxKey is this node's record of a key. It has one of these states:
//
//	exists  version  meaning
//	false   0        There is no record.
//	true    0        The key exists only on this node: a signal list.
//	true    set      This node has set the replicated marker with that version.
//	false   set      That marker has been deleted here. The record hides it for the rest of its TTL.
type auxKey struct {
	value
	until   time.Time
	version locktable.Time // the deadline of the replicated marker, which identifies it
}

func (n *auxKeys) read(name string) auxKey {
	n.mu.Lock()
	defer n.mu.Unlock()
	found := n.byName[name]
	found.ttl = time.Until(found.until)
	if found.ttl <= 0 {
		return auxKey{}
	}
	return found
}

// pop decrements the counter that a key holds. It returns false if the counter is already zero.
func (n *auxKeys) pop(name string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	found := n.byName[name]
	count, _ := strconv.Atoi(found.text)
	if count < 1 || time.Until(found.until) <= 0 {
		return false
	}

	found.text = strconv.Itoa(count - 1)
	if count == 1 {
		delete(n.byName, name)
	} else {
		n.byName[name] = found
	}
	return true
}

// write stores v, or deletes the key if v does not exist. When the store is full, it drops the
// expired keys, or all keys if that frees less than half of it: clients rarely read them.
func (n *auxKeys) write(name string, v value, version locktable.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if !v.exists && version == 0 {
		delete(n.byName, name)
		return
	}

	if len(n.byName) >= maxAuxKeys {
		maps.DeleteFunc(n.byName, func(_ string, old auxKey) bool { return time.Until(old.until) <= 0 })
		if len(n.byName) > maxAuxKeys/2 {
			n.byName = nil
		}
	}

	if n.byName == nil {
		n.byName = make(map[string]auxKey)
	}
	n.byName[name] = auxKey{v, time.Now().Add(auxKeyTTL(v)), version}
}

// auxKeyTTL returns how long an auxiliary key with the value v lasts.
func auxKeyTTL(v value) time.Duration {
	if v.ttl > 0 {
		return min(v.ttl, maxAuxKeyTTL)
	}
	return maxAuxKeyTTL
}
