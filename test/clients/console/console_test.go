//go:build linux && clients

package console

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/external"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// The least number of tests that must pass: about nine tenths of each suite.
const (
	minPassed       = 145
	minPassedSetups = 6
)

// TestConsole runs the browser tests and reports each one as a subtest.
func TestConsole(t *testing.T) {
	t.Parallel()
	runInBrowser(t, "*.test.js", minPassed)
}

// TestBrowserSetups runs the slower browser tests, which use TLS, OIDC, client certificates and a
// proxy.
func TestBrowserSetups(t *testing.T) {
	t.Parallel()
	runInBrowser(t, "setups/*.test.js", minPassedSetups)
}

// runInBrowser runs the test files that match a pattern.
func runInBrowser(t *testing.T, pattern string, least int) {
	t.Helper()
	prereq.Tool(t, "node")
	prereq.Tool(t, "python3") // for the jobs of a library
	// The full browser spends over a second of CPU time on the window of each test.
	chromium := prereq.Tool(t, "chromium-headless-shell")
	if _, err := os.Stat("node_modules/playwright-core"); err != nil {
		prereq.Missing(t, "playwright-core in test/clients/console (npm ci)")
	}
	program := harness.Binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), external.Timeout)
	defer cancel()
	cmd := external.CommandWithBrowser(ctx, "node", "--test", "--test-reporter=./report.js", "--test-reporter-destination=stdout")
	if patterns := external.Selection(t); patterns != nil {
		cmd.Args = append(cmd.Args, external.NodeFilter(patterns[0]))
	}
	files, _ := filepath.Glob(pattern) // the patterns are well-formed
	cmd.Args = append(cmd.Args, files...)
	cmd.Env = append(document.Environment(), "DOUBLEDUTCH_PROGRAM="+program, "CHROMIUM="+chromium)
	external.Run(t, cmd, least)
}
