package harness

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// builtVariable is the environment variable that names a directory of prebuilt binaries. make test
// sets it, so that the binary is built once for all packages.
const builtVariable = "BUILT_DOUBLEDUTCH"

// Build builds the doubledutch binary, without cgo, at the path to.
func Build(to string) error { return linkOrBuild("doubledutch", to, "0") }

// BuildRaced is Build with the race detector. Without a C compiler, it falls back to Build.
func BuildRaced(to string) error {
	for _, compiler := range []string{"gcc", "clang"} {
		if _, err := exec.LookPath(compiler); err == nil {
			return linkOrBuild("doubledutch-raced", to, "1", "-race")
		}
	}
	return Build(to)
}

// BuildFor cross-compiles the binary for another operating system or architecture.
func BuildFor(system, arch, to string) error {
	return build(to, []string{"CGO_ENABLED=0", "GOOS=" + system, "GOARCH=" + arch})
}

// linkOrBuild links to the prebuilt binary with the given name, or builds one if there is none.
func linkOrBuild(name, to, cgo string, flags ...string) error {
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
	cmd := exec.Command("go", append([]string{"build", "-C", InRepository("."), "-o", to}, append(flags, "./cmd/doubledutch")...)...)
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	return nil
}

// The alphabet and length of lock keys and session IDs.
const (
	KeyAlphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	KeyLength   = 32
)

// NewKey returns a random lock key or session ID.
func NewKey() string {
	var b [KeyLength]byte
	_, _ = rand.Read(b[:]) // never fails
	for i := range b {
		b[i] = KeyAlphabet[int(b[i])%len(KeyAlphabet)]
	}
	return string(b[:])
}
