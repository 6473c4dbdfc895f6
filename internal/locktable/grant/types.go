package grant

import "time"

// Time is a reading of the cluster clock: nanoseconds since the cluster began. It never moves backwards and says
// nothing about the time of day.
type Time int64

// Never is later than every deadline.
const Never Time = 1<<63 - 1

// Add returns t+d, or Never if that would overflow.
func (t Time) Add(d time.Duration) Time {
	if s := t + Time(d); d < 0 || s >= t {
		return s
	}
	return Never
}

// Sub returns the duration t-u.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t - u) }

// KeyLen is the length of keys and of session ids, in characters of [0-9A-Za-z].
const KeyLen = 32

// Key is the secret that proves a hold or a place in a queue. It formats as "(secret)" so that it cannot reach a log by
// accident.
type Key [KeyLen]byte

// ParseKey returns the key that s spells, or false if s is not 32 characters of [0-9A-Za-z].
func ParseKey(s string) (Key, bool) {
	var k Key
	if len(s) != KeyLen {
		return k, false
	}
	k = Key([]byte(s))
	if !k.WellFormed() {
		return Key{}, false
	}
	return k, true
}

// WellFormed reports whether k consists of what keys may consist of.
func (k *Key) WellFormed() bool {
	for _, c := range k {
		if !keyAlphabet[c] {
			return false
		}
	}
	return true
}

// keyAlphabet tells which bytes a key may consist of. Each command has a key to be checked.
var keyAlphabet = func() (in [256]bool) {
	for _, c := range "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz" {
		in[c] = true
	}
	return in
}()

// Reveal returns the key in clear, for the client that it belongs to.
func (k Key) Reveal() string { return string(k[:]) }

// String hides the key.
func (Key) String() string { return "(secret)" }

// GoString hides the key.
func (Key) GoString() string { return "(secret)" }

// Mode says how a hold shares its lock with others.
type Mode uint8

// The modes of a readers-writer lock. A permit of a semaphore is exclusive.
const (
	Exclusive Mode = iota
	Shared
)

// EndReason says how a hold or a place in a queue ended.
type EndReason uint8

const (
	// Released: the owner gave it up, or ended its session.
	Released EndReason = iota + 1
	// Expired: its session was not renewed in time.
	Expired
	// Broken: somebody else ordered it.
	Broken
	// HandedOver: in favour of a waiter.
	HandedOver
	// Cancelled: a place was given up or lost.
	Cancelled
	// TimedOut: the wait of a place ran out.
	TimedOut
	// Finished, Failed: the holder of a manual lock says that its work is over.
	Finished
	Failed
	// Withdrawn: a place went since its key got enough other locks of its pool.
	Withdrawn
)

// crashed reports whether the holder may not know that it has lost its hold, so that its lock delay counts.
func (h EndReason) crashed() bool { return h == Expired || h == Broken }
