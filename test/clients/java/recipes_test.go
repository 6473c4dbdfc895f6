//go:build linux && clients

package java

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// testRecipes compiles the manual's functions for Kotlin and Reactor, and runs the tests in
// testdata/recipes against them.
func testRecipes(t *testing.T, w *workspace) {
	home := filepath.Join(w.dir, "recipes")
	if err := os.CopyFS(home, os.DirFS("testdata/recipes")); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(root, "docs", "clients", "frameworks.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Kotlin and Reactor\n")

	for language, name := range map[string]string{"kotlin": "WithLock.kt", "java": "Locks.java"} {
		_, rest, found := strings.Cut(section, "\n```"+language+"\n")
		if !found {
			t.Fatalf("the section on Kotlin and Reactor has no block of %s", language)
		}
		code, _, _ := strings.Cut(rest, "```")

		dir := filepath.Join(home, "src", "main", language)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(code), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	if output, err := w.maven(t, home, "test"); err != nil {
		t.Fatalf("mvn: %v\n%s", err, output)
	}
}
