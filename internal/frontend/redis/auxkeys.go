package redis

import (
	"maps"
	"strconv"
	"sync"
	"time"
)

// latchPrefix marks the keys in which Redisson stores the result of an unlock for a few seconds, in
// case it has to retry. They are local to a node: on another node, a retried unlock finds that the
// lock is not held.
const latchPrefix = "redisson_unlock_latch:"

// auxKeys stores the short-lived keys that libraries keep next to their locks. They are neither
// locks nor replicated.
type auxKeys struct {
	mu     sync.Mutex // guards byName
	byName map[string]auxKey
}

type auxKey struct {
	text  string
	until time.Time
}

func (n *auxKeys) read(name string) value {
	n.mu.Lock()
	defer n.mu.Unlock()
	found, ok := n.byName[name]
	ttl := time.Until(found.until)
	if !ok || ttl <= 0 {
		return value{}
	}
	return value{exists: true, text: found.text, ttl: ttl}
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
	if found.text = strconv.Itoa(count - 1); count == 1 {
		delete(n.byName, name)
	} else {
		n.byName[name] = found
	}
	return true
}

// write stores v, or deletes the key if v does not exist. If the store is still full after dropping
// expired keys, it is cleared: clients rarely read these keys.
func (n *auxKeys) write(name string, v value) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !v.exists {
		delete(n.byName, name)
		return
	}
	if len(n.byName) >= maxAuxKeys {
		maps.DeleteFunc(n.byName, func(_ string, old auxKey) bool { return time.Until(old.until) <= 0 })
	}
	if n.byName == nil || len(n.byName) >= maxAuxKeys {
		n.byName = make(map[string]auxKey)
	}
	ttl := maxAuxKeyTTL
	if v.ttl > 0 {
		ttl = min(ttl, v.ttl)
	}
	n.byName[name] = auxKey{v.text, time.Now().Add(ttl)}
}
