package harness

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// builtVariable names a directory in which make test has built the program for all packages.
const builtVariable = "BUILT_DOUBLEDUTCH"

// Build puts the program as it is shipped into the file named to. All that builds here is for tests two directories below the root.
func Build(to string) error { return place("doubledutch", to, "0") }

// BuildRaced does so with the program under the race detector, or as it is shipped where there is no C compiler for that.
func BuildRaced(to string) error {
	for _, compiler := range []string{"gcc", "clang"} {
		if _, err := exec.LookPath(compiler); err == nil {
			return place("doubledutch-raced", to, "1", "-race")
		}
	}
	return Build(to)
}

// BuildFor builds the program as it is shipped for another system or processor.
func BuildFor(system, arch, to string) error {
	return build(to, []string{"CGO_ENABLED=0", "GOOS=" + system, "GOARCH=" + arch})
}

// place links to the program that is built under this name, or builds it.
func place(name, to, cgo string, flags ...string) error {
	built := filepath.Join(os.Getenv(builtVariable), name)
	if _, err := os.Stat(built); err == nil && filepath.IsAbs(built) {
		return os.Symlink(built, to)
	}
	return build(to, []string{"CGO_ENABLED=" + cgo}, flags...)
}

func build(to string, env []string, flags ...string) error {
	to, err := filepath.Abs(to)
	if err != nil {
		return err
	}
	cmd := exec.Command("go", append([]string{"build", "-C", "../..", "-o", to}, append(flags, "./cmd/doubledutch")...)...)
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	return nil
}

// KeyAlphabet is what keys and session ids are made of, KeyLength of them.
const (
	KeyAlphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	KeyLength   = 32
)

// NewKey returns a key, or id of a session, as a client makes one.
func NewKey() string {
	var b [KeyLength]byte
	_, _ = rand.Read(b[:]) // never fails
	for i := range b {
		b[i] = KeyAlphabet[int(b[i])%len(KeyAlphabet)]
	}
	return string(b[:])
}
