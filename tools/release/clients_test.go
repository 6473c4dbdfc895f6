package main

import (
	"archive/zip"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// clientRelease returns a release whose root is a copy of only the given paths of the working tree.
func clientRelease(t *testing.T, paths ...string) *release {
	t.Helper()
	r := &release{version: "1.2.3-rc.1", date: time.Unix(1700000000, 0), root: t.TempDir(), work: t.TempDir(), out: t.TempDir()}
	const script = `git ls-files -z --cached --others --exclude-standard -- "$@" | tar -c --null -T - | tar -x -C "$0"`
	must(t, r.in("../..", "sh", append([]string{"-c", script, r.root}, paths...)...))
	return r
}

func TestPythonPackagesNeedOnlyThePinnedTools(t *testing.T) {
	r := clientRelease(t, "clients/python", "tools/release")
	must(t, r.python(filepath.Join(r.root, "clients/python")))

	for _, name := range []string{"doubledutch-1.2.3rc1-py3-none-any.whl", "doubledutch-1.2.3rc1.tar.gz"} {
		if _, err := os.Stat(filepath.Join(r.out, name)); err != nil {
			t.Error(err)
		}
	}
}

func TestPythonToolsWithoutHashesAreRejected(t *testing.T) {
	r := clientRelease(t, "clients/python", "tools/release")
	must(t, edit(filepath.Join(r.root, "tools/release/requirements-build.txt"), ` --hash=\S+`, ""))

	err := r.python(filepath.Join(r.root, "clients/python"))
	if err == nil || !strings.Contains(err.Error(), "Hashes are required") {
		t.Errorf("got %v, want pip's error about the missing hashes", err)
	}
}

func TestNPMPackageHasItsOwnReadme(t *testing.T) {
	r := clientRelease(t, "package.json", "README.md", "clients/typescript")
	must(t, r.npm(r.root))

	tarball := filepath.Join(r.out, "doubledutch-lock-client-1.2.3-rc.1.tgz")
	readme, err := exec.Command("tar", "-xzOf", tarball, "package/README.md").Output()
	must(t, err)
	if title, _, _ := strings.Cut(string(readme), "\n"); title != "# @doubledutch-lock/client" {
		t.Fatalf("the README's title is %q, want the package's name", title)
	}
	for _, link := range regexp.MustCompile(`\]\(([^)]*)\)`).FindAllStringSubmatch(string(readme), -1) {
		if !strings.HasPrefix(link[1], "https://") {
			t.Errorf("the link to %s works only in the repository", link[1])
		}
	}
}

func TestEveryJARHasTheLicence(t *testing.T) {
	want, err := os.ReadFile("../../LICENSE")
	must(t, err)
	r := clientRelease(t, "clients/java")
	must(t, r.java(filepath.Join(r.root, "clients/java")))

	jars, err := filepath.Glob(filepath.Join(r.work, "maven/io/github/doubledutch-lock/*/*/*.jar"))
	must(t, err)
	if len(jars) < 15 {
		t.Errorf("got %d JARs, want classes, sources and Javadoc for each of five modules", len(jars))
	}
	for _, path := range jars {
		t.Run(filepath.Base(path), func(t *testing.T) {
			jar, err := zip.OpenReader(path)
			must(t, err)
			defer func() { _ = jar.Close() }()

			got, err := fs.ReadFile(jar, "META-INF/LICENSE")
			must(t, err)
			if string(got) != string(want) {
				t.Error("META-INF/LICENSE differs from the repository's LICENSE")
			}
		})
	}
}
