//go:build linux && clients

package site

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/external"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// TestSite runs the browser tests and reports each one as a subtest.
func TestSite(t *testing.T) {
	prereq.Tool(t, "node")
	chromium := prereq.Tool(t, "chromium")
	if _, err := os.Stat("../../clients/console/node_modules/playwright-core"); err != nil {
		prereq.Missing(t, "playwright-core in test/clients/console (npm ci)")
	}
	if _, err := os.Stat("../../../bin/site/index.html"); err != nil {
		prereq.Missing(t, "the web site in bin/site (make site)")
	}
	ctx, cancel := context.WithTimeout(t.Context(), external.Timeout)
	defer cancel()
	cmd := external.CommandWithBrowser(ctx, "node", "--test",
		"--test-reporter=../../clients/console/report.js", "--test-reporter-destination=stdout", "site.test.mjs")
	cmd.Env = append(os.Environ(), "CHROMIUM="+chromium)
	external.Run(t, cmd, 10)
}

func TestMakeSiteNamesMissingTools(t *testing.T) {
	path := t.TempDir()
	for _, tool := range []string{"bash", "echo", "sed", "sort", "xargs"} {
		if err := os.Symlink(prereq.Tool(t, tool), filepath.Join(path, tool)); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.CommandContext(t.Context(), prereq.Tool(t, "make"), "-C", "../../..", "site")
	cmd.Env = []string{"PATH=" + path}
	output, err := cmd.CombinedOutput()
	if err == nil {
		t.Fatalf("make site succeeded without its tools:\n%s", output)
	}
	for _, want := range []string{"Python 3.15", "Node.js 26", "JDK 25", "Maven 3.10"} {
		if !strings.Contains(string(output), want) {
			t.Errorf("the output lacks %q:\n%s", want, output)
		}
	}
}
