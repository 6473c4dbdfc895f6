//go:build linux && compat

package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// sourceVersions maps each file that states the source's version to a pattern that captures it. The
// Java modules cannot differ from their parent, or Maven fails.
var sourceVersions = map[string]string{
	"clients/java/pom.xml":                   `doubledutch-parent</artifactId>\s*<version>(.*)</version>`,
	"clients/python/doubledutch/__init__.py": `__version__ = "(.*)"`,
	"deploy/helm/Chart.yaml":                 `(?m)^version: (.*)`,
	"docs/clients/java.md":                   `doubledutch-client</artifactId>\s*<version>(.*)</version>`,
	"docs/clients/typescript.md":             `doubledutch-lock-client-(.*)\.tgz`,
	"examples/spring-boot/pom.xml":           `<artifactId>doubledutch-[a-z-]+</artifactId>\s*<version>(.*)</version>`,
	"package.json":                           `"version": "(.*)"`,
}

// A package manager keeps an installed library if the new source has the same version.
func TestSourcesHaveANewVersion(t *testing.T) {
	const heading = `(?m)^## (\d+\.\d+\.\d+)`
	want := current.find(t, "CHANGELOG.md", heading)

	for file, pattern := range sourceVersions {
		got := current.find(t, file, pattern)
		if got != want {
			t.Errorf("%s has the version %s, but the changelog starts with %s", file, got, want)
		}
		if got == previous.find(t, file, pattern) {
			t.Errorf("%s still has the previous release's version, %s", file, got)
		}
	}
}

// find returns what the first match of pattern in a file of the tree captures.
func (tr tree) find(t *testing.T, file, pattern string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(tr.root, file))
	if err != nil {
		t.Fatal(err)
	}

	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s in %s has no match for %s", file, tr.name, pattern)
	}
	return string(match[1])
}
