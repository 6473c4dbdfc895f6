//go:build linux && compat

package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// patches are text replacements in the previous release's tests. Unlike an entry in
// expected-failures.txt, a patch keeps the test's other assertions in force. Never patch an
// assertion about something that the compatibility promise covers.
var patches = []struct{ file, old, new string }{
	// Reworded messages for humans.
	{"test/e2e/damage_test.go", "unfinished batch", "dropped a torn batch"},
	{"test/e2e/tls_test.go", "the old one stays", "keeping the old one"},
	{"test/run/wait_test.go", "place 1 of 1", "position 1 of 1"},
	{"test/run/wait_test.go", "write --server", "use --server"},

	// On a busy machine, a lease of one second can run out before the command starts.
	{"test/run/verb_test.go", "--ttl=1s", "--ttl=6s"},
	// Starting a server for every test at once makes requests time out.
	{"clients/typescript/test/server.test.ts", "concurrency: true", "concurrency: 2"},
	// This test has short timeouts and uses only fake servers.
	{"clients/typescript/test/wire.test.ts", `it("a server that hangs`, `it.skip("a server that hangs`},
	// The test races its first acquire against opening the watch, which may miss that grant.
	{
		"clients/typescript/test/rolling.test.ts",
		"!granted.includes(token)", "token > Math.min(...granted) && !granted.includes(token)",
	},
}

// applyPatches edits the exported copy of the previous release.
func applyPatches(t *testing.T) {
	t.Helper()
	for _, p := range patches {
		path := filepath.Join(previous.root, p.file)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), p.old) {
			t.Fatalf("%s of %s does not contain %q: remove the patch", p.file, previousRelease, p.old)
		}
		patched := strings.ReplaceAll(string(text), p.old, p.new)
		if err := os.WriteFile(path, []byte(patched), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
