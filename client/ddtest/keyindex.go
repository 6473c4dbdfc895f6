package ddtest

import (
	"crypto/rand"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// keyIndex records the lock keys of current leases and task claims, which no API reveals. Every
// node reports the events that it applies, so an event may arrive several times, and late.
type keyIndex struct {
	mu     sync.Mutex                   // guards tokens
	tokens map[string]map[string]uint64 // fencing tokens, by lockID or taskID and then by lock key
}

// Locks and tasks have separate namespaces.
func lockID(name string) string { return "lock/" + name }
func taskID(name string) string { return "task/" + name }

func (b *keyIndex) note(events []locktable.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range events {
		e := &events[i]
		switch e.Kind {
		case locktable.EventGranted:
			b.beginLocked(lockID(e.Lock), e)
		case locktable.EventTaskClaimed:
			b.beginLocked(taskID(e.Lock), e)
		case locktable.EventReleased, locktable.EventExpired, locktable.EventBroken, locktable.EventHandedOver:
			b.endLocked(lockID(e.Lock), e)
		case locktable.EventTaskDone, locktable.EventTaskFailed, locktable.EventTaskLost, locktable.EventTaskTakenBack,
			locktable.EventTaskForgotten:
			b.endLocked(taskID(e.Lock), e)
		}
	}
}

func (b *keyIndex) beginLocked(id string, e *locktable.Event) {
	if b.tokens[id] == nil {
		b.tokens[id] = map[string]uint64{}
	}
	b.tokens[id][e.Key.Reveal()] = e.Token
}

// endLocked removes a lease, unless its key has been granted a newer one since.
func (b *keyIndex) endLocked(id string, e *locktable.Event) {
	if key := e.Key.Reveal(); b.tokens[id][key] <= e.Token {
		delete(b.tokens[id], key)
	}
	if len(b.tokens[id]) == 0 {
		delete(b.tokens, id)
	}
}

// keys returns the lock keys of the holders of id whose fencing tokens are at most upTo.
func (b *keyIndex) keys(id string, upTo uint64) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var keys []string
	for key, token := range b.tokens[id] {
		if token <= upTo {
			keys = append(keys, key)
		}
	}
	return keys
}

// newKey returns a random lock key.
func newKey() string {
	text := rand.Text() // 26 characters of base32
	return (text + rand.Text())[:locktable.KeyLen]
}
