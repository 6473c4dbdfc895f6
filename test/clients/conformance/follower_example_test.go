//go:build clients && linux

package conformance

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// These complete an example to a program, given the server's URL and the example's code.
const (
	pythonFollower = `import time
from doubledutch import Client, DoubleDutchError
dd = Client(%q)
%s`
	javaFollower = `import io.github.doubledutch.*;
public class Follower {
	public static void main(String[] arguments) throws InterruptedException {
		DoubleDutch dd = DoubleDutch.connect(%q);
		%s
	}
}`
)

// TestFollowerExamples runs the election guide's examples through two leaders and an error.
func TestFollowerExamples(t *testing.T) {
	t.Parallel()
	examples, err := document.Read("docs/guides/leader-election.md", "<!-- run follower -->")
	if err != nil || len(examples) != 2 {
		t.Fatalf("got %d examples, %v, want 2", len(examples), err)
	}

	server := startServer(t)
	front := newProxy(t, server)
	front.listen(t)
	outputs := map[string]*harness.Output{}
	for _, example := range examples {
		outputs[example.Language] = startFollower(t, example, "http://"+front.address)
	}

	direct := &run{t: t, server: server}
	elect := func(value string) {
		direct.http(http.MethodPost, "/v1/locks/scheduler", request{"ttl": 3600, "metadata": value})
	}
	wantOutput := func(want string) {
		t.Helper()
		for language, output := range outputs {
			what := fmt.Sprintf("the %s example has printed %q", language, want)
			harness.EventuallyWithin(t, hang, what, func() bool { return strings.Contains(output.String(), want) })
		}
	}

	wantOutput("no leader\n")
	elect("host-1")
	wantOutput("host-1\n")

	// The streams stay open, but the read after the next event fails.
	front.inject(fault{Kind: "unauthorized"})
	direct.http(http.MethodDelete, "/v1/locks/scheduler/holders?reason=test&now=true", nil)
	wantOutput("unknown leader: ")

	elect("host-2")
	front.inject(fault{})
	wantOutput("host-2\n")
}

// startFollower runs an example until the end of the test.
func startFollower(t *testing.T, example document.Block, url string) *harness.Output {
	t.Helper()
	var command harness.Command
	code := strings.Join(example.Code, "\n")

	if example.Language == "python" {
		command.Argv = []string{prereq.Tool(t, "python3"), "-B", "-u", "-c", fmt.Sprintf(pythonFollower, url, code)}
		command.Env = []string{"PYTHONPATH=" + harness.InRepository("clients/python")}
	} else {
		prereq.Tool(t, "javac")
		classes, err := buildJavaDriver()
		check(t, err)
		source := filepath.Join(t.TempDir(), "Follower.java")
		check(t, os.WriteFile(source, fmt.Appendf(nil, javaFollower, url, code), 0o600))
		command.Argv = []string{prereq.Tool(t, "java"), "-XX:TieredStopAtLevel=1", "-cp", classes, source}
	}

	_, output := harness.Background(t, command)
	return output
}
