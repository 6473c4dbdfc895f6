//go:build linux && compat

package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/releases"
)

// patches are text replacements in the previous release's tests. Unlike an entry in
// expected-failures.txt, a patch keeps the test's other assertions in force. Never patch an
// assertion about something that the compatibility promise covers.
var patches = []struct{ file, old, new string }{
	// Starting a server for every test at once makes requests time out.
	{"clients/typescript/test/server.test.ts", "concurrency: true", "concurrency: 2"},
	// These tests are about packaging, and would build the client again.
	{"clients/typescript/test/install.test.ts", `it("into esbuild`, `it.skip("into esbuild`},
	{"clients/typescript/test/install.test.ts", `it("from git`, `it.skip("from git`},
}

// applyPatches edits root, an export of the previous release.
func applyPatches(t *testing.T, root string) {
	t.Helper()
	for _, p := range patches {
		path := filepath.Join(root, p.file)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), p.old) {
			t.Fatalf("%s of %s does not contain %q: remove the patch", p.file, releases.Previous, p.old)
		}
		patched := strings.ReplaceAll(string(text), p.old, p.new)
		if err := os.WriteFile(path, []byte(patched), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
