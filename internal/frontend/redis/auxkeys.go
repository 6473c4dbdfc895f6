package redis

import (
	"maps"
	"strconv"
	"sync"
	"time"
)

// latchPrefix begins the names of keys in which Redisson keeps the result of an unlock for some seconds, in case it has to ask again. They are
// no locks. Other nodes do not have them: there, a repeated unlock finds that the lock is not held.
const latchPrefix = "redisson_unlock_latch:"

// auxKeys are keys that are no locks.
type auxKeys struct {
	mu     sync.Mutex // guards what follows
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

// pop takes one off a count, and returns false if there is none.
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

// write keeps a value, or removes it if it does not exist. If there are too many notes, it removes all: clients hardly ever read them.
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
