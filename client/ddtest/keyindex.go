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

func (k *keyIndex) note(events []locktable.Event) {
	k.mu.Lock()
	defer k.mu.Unlock()

	for i := range events {
		event := &events[i]
		switch event.Kind {
		case locktable.EventGranted:
			k.beginLocked(lockID(event.Lock), event)
		case locktable.EventTaskClaimed:
			k.beginLocked(taskID(event.Lock), event)
		case locktable.EventReleased, locktable.EventExpired, locktable.EventBroken, locktable.EventHandedOver:
			k.endLocked(lockID(event.Lock), event)
		case locktable.EventTaskDone, locktable.EventTaskFailed, locktable.EventTaskLost, locktable.EventTaskTakenBack,
			locktable.EventTaskForgotten:
			k.endLocked(taskID(event.Lock), event)
		}
	}
}

func (k *keyIndex) beginLocked(id string, event *locktable.Event) {
	if k.tokens[id] == nil {
		k.tokens[id] = map[string]uint64{}
	}
	k.tokens[id][event.Key.Reveal()] = event.Token
}

// endLocked removes a lease, unless its key has been granted a newer one since.
func (k *keyIndex) endLocked(id string, event *locktable.Event) {
	if key := event.Key.Reveal(); k.tokens[id][key] <= event.Token {
		delete(k.tokens[id], key)
	}
	if len(k.tokens[id]) == 0 {
		delete(k.tokens, id)
	}
}

// keys returns the lock keys of the holders of id whose fencing tokens are at most upTo.
func (k *keyIndex) keys(id string, upTo uint64) []string {
	k.mu.Lock()
	defer k.mu.Unlock()

	var keys []string
	for key, token := range k.tokens[id] {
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
