//go:build linux && clients

package java

import (
	"context"
	"encoding/xml"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/document"
	"github.com/doubledutch-lock/doubledutch/test/external"
	"github.com/doubledutch-lock/doubledutch/test/harness"
	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

const root = "../.."

// workshop is where Maven works: a directory with a copy of what a clone of the repository would have, and a local repository of its own, so
// that the client is installed nowhere else.
type workshop struct {
	dir, program string
}

func newWorkshop(t *testing.T) *workshop {
	t.Helper()
	prereq.Tool(t, "javac")
	prereq.Tool(t, "mvn")
	w := &workshop{dir: t.TempDir()}
	w.program = filepath.Join(w.dir, "doubledutch")
	if err := harness.Build(w.program); err != nil {
		t.Fatal(err)
	}
	w.shell(t, `
		mkdir "$CLONE"
		git ls-files -z --cached --others --exclude-standard -- clients/java test/cases docs/clients/java.md examples/spring-boot |
			xargs -0 cp --parents -t "$CLONE"
		mkdir -p "$HOME/.m2/repository"
		cp -al "$HOME/.m2/repository" "$M2" 2>/dev/null || cp -a "$HOME/.m2/repository" "$M2"`)
	// What was downloaded is kept for the next time.
	t.Cleanup(func() {
		w.shell(t, `rm -rf "$M2/io/github/doubledutch-lock" && cp -an "$M2/." "$HOME/.m2/repository/"`)
	})
	return w
}

func (w *workshop) shell(t *testing.T, script string) {
	t.Helper()
	cmd := exec.CommandContext(context.Background(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "CLONE="+w.clone(), "M2="+w.repository())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func (w *workshop) clone() string      { return filepath.Join(w.dir, "clone") }
func (w *workshop) repository() string { return filepath.Join(w.dir, "m2") }

// maven runs Maven in a directory, and returns what it says.
func (w *workshop) maven(t *testing.T, dir string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), external.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "mvn", append([]string{"--batch-mode", "--no-transfer-progress", "-Dmaven.repo.local=" + w.repository()}, args...)...)
	cmd.Dir = dir
	cmd.Env = append(document.Environment(), "DOUBLEDUTCH_PROGRAM="+w.program)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// report is what Maven writes about the tests of a class.
type report struct {
	Cases []struct {
		Class   string  `xml:"classname,attr"`
		Name    string  `xml:"name,attr"`
		Seconds float64 `xml:"time,attr"`
		Failure *string `xml:"failure"`
		Error   *string `xml:"error"`
	} `xml:"testcase"`
}

// TestJavaClient installs the client as its users do, which runs its tests, each as a test of its own; and then uses it elsewhere.
func TestJavaClient(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t)
	said, err := w.maven(t, filepath.Join(w.clone(), "clients", "java"), "-Pcheck", "install")
	files, _ := filepath.Glob(filepath.Join(w.clone(), "clients", "java", "tests", "target", "surefire-reports", "TEST-*.xml"))
	passed := 0
	for _, file := range files {
		passed += reported(t, file)
	}
	if err != nil {
		t.Fatalf("mvn: %v\n%s", err, said)
	}
	if passed < 290 {
		t.Errorf("only %d tests passed", passed)
	}
	t.Run("Spring Boot", func(t *testing.T) { testSpringBoot(t, w) })
}

// reported makes a test of each that Maven reports, and returns how many have passed.
func reported(t *testing.T, file string) (passed int) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var r report
	if err := xml.Unmarshal(text, &r); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	for _, c := range r.Cases {
		t.Run(strings.TrimPrefix(c.Class, "io.github.doubledutch.")+"/"+c.Name, func(t *testing.T) {
			for _, trouble := range []*string{c.Failure, c.Error} {
				if trouble != nil {
					t.Errorf("after %.1f s: %s", c.Seconds, *trouble)
				}
			}
			passed++
		})
	}
	return passed
}
