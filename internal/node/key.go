package node

import (
	"bufio"
	"crypto/rand"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

const keyAlphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// Bytes at or above this value are discarded, so that every character is equally likely.
const keyCutoff = 256 - 256%len(keyAlphabet)

// A system call for each key would be expensive, so pooled readers fetch random bytes in bulk.
var keySource = sync.Pool{New: func() any { return bufio.NewReaderSize(rand.Reader, 1024) }}

// NewKey returns a lock key: 32 cryptographically random characters from [0-9A-Za-z] (190 bits).
func NewKey() string {
	src := keySource.Get().(*bufio.Reader)
	defer keySource.Put(src)

	var key [locktable.KeyLen]byte
	for i := 0; i < len(key); {
		// crypto/rand's reader never returns an error.
		if b, _ := src.ReadByte(); int(b) < keyCutoff {
			key[i] = keyAlphabet[int(b)%len(keyAlphabet)]
			i++
		}
	}
	return string(key[:])
}
