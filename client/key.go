package client

import "crypto/rand"

const (
	keyLength   = 32
	keyAlphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
)

// NewKey returns a random lock key: 32 letters and digits from a cryptographically secure source. A
// lock key is the secret that proves ownership of a lease; it is not the lock's name. The client
// normally generates its own. Pass one with [Key] to resume a lease after your process restarts.
func NewKey() string {
	key := make([]byte, 0, keyLength)
	var random [2 * keyLength]byte
	for {
		_, _ = rand.Read(random[:]) // never fails
		for _, b := range random {
			// Skip the bytes that would bias the distribution.
			if int(b) >= 256-256%len(keyAlphabet) {
				continue
			}

			key = append(key, keyAlphabet[int(b)%len(keyAlphabet)])
			if len(key) == keyLength {
				return string(key)
			}
		}
	}
}

func isKey(s string) bool {
	if len(s) != keyLength {
		return false
	}
	for _, c := range []byte(s) {
		if (c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') {
			return false
		}
	}
	return true
}
