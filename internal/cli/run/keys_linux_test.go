package run

import (
	"os"
	"testing"
)

// Where nothing can be written, a key is in memory, and can be read more than once.
func TestKeyInMemory(t *testing.T) {
	k := &keyFiles{}
	if err := k.remember(&k.lock, aKey); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if b, err := os.ReadFile(k.lock); err != nil || string(b) != aKey+"\n" {
			t.Errorf("%s holds %q, %v", k.lock, b, err)
		}
	}
	if info, err := os.Stat(k.lock); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("its mode is %v, %v", info, err)
	}
	k.remove()
	if _, err := os.Stat(k.lock); err == nil {
		t.Errorf("%s is still there", k.lock)
	}
}

const aKey = "0123456789abcdefghijABCDEFGHIJ00"
