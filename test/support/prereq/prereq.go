// Package prereq decides what happens to a test that needs real time, or a tool that is not installed.
//
// "make test" and plain "go test" need only Go, so they skip such a test. Every other tier exists
// to run it, so there it fails. The Makefile names the tier in the environment variable TEST_TIER.
package prereq

import (
	"os"
	"os/exec"
	"testing"
)

// Missing ends the test because what, a tool or library, is not available.
func Missing(t testing.TB, what any) {
	t.Helper()
	if tier := os.Getenv("TEST_TIER"); tier != "" {
		t.Fatalf("missing prerequisite of the %s tier: %v", tier, what)
	}
	t.Skipf("missing prerequisite: %v", what)
}

// Tool returns the path of an executable, or calls [Missing].
func Tool(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, name)
	}
	return path
}
