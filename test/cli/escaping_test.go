package cli_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// executable matches what a CI runner or a terminal would execute.
var executable = regexp.MustCompile(`(?m)##\[|^\s*::error|\x{202e}`)

func TestTextOfOtherClientsStaysText(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	const text, name = "::error::##[error]\u202e", "::error::##[error]/"
	var events [2]harness.Output
	for i, args := range [][]string{{"watch"}, {"watch", "--json"}} {
		watch := s.client(args...).command(t.Context())
		watch.Stdout = &events[i]
		if err := watch.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = watch.Process.Kill(), watch.Wait() })
	}
	harness.Eventually(t, "both watchers have printed an event", func() bool {
		s.client("acquire", "--shared", name+"watched", "--owner", text).check(exitcode.OK, "")
		return strings.Contains(events[0].String(), "\n") && strings.Contains(events[1].String(), "\n")
	})
	s.client("break", name+"watched", "--yes", "--all", "--now", "--reason", text, "--by", text).check(exitcode.OK, "")
	s.client("acquire", name, "--tree", "--ttl", "1h", "--owner", text, "--metadata", text).check(exitcode.OK, "")
	s.client("acquire", "db", "--ttl", "1h", "--owner", text, "--metadata", text).check(exitcode.OK, "")
	s.client("break", "db", "--yes", "--reason", text, "--by", text).check(exitcode.Held, "")
	s.client("limit", "set", name[:len(name)-1], "3").check(exitcode.OK, "")
	claim := func(task string) string {
		return s.client("task", "claim", task, "--ttl", "1h", "--max-attempts", "1", "--owner", text, "--metadata", text).check(exitcode.OK, "").printed()
	}
	s.client("task", "renew", name, claim(name), "--progress", "1\n"+text).check(exitcode.OK, "")
	s.client("task", "complete", "done", claim("done"), "--result", "1\n"+text).check(exitcode.OK, "")
	s.client("task", "fail", "failed", claim("failed"), "--error", "1\n"+text).check(exitcode.OK, "")

	outputs := map[string]string{"watch": events[0].String(), "watch --json": events[1].String()}
	record := func(command string) {
		got := s.client(strings.Fields(command)...).run()
		outputs[command] = got.out + got.stderr
	}
	for _, command := range []string{
		"ask db --reason " + text, "ls", "show db", "show " + name, "show " + name + "item", "leader db", "history db", "history " + name + "watched",
		"acquire db", "acquire " + name + "item", "limit ls", "task ls", "task show " + name, "task show done", "task show failed",
		"task claim " + name, "task claim done", "task claim failed",
	} {
		record(command)
		record(command + " --json")
	}
	for _, flags := range []string{"db", "--once done", "--once failed", "--once " + name} {
		record("run --verbose --nonblock --server " + s.url + " " + flags + " -- true")
	}
	for command, output := range outputs {
		if !strings.Contains(output, "error]") || executable.MatchString(output) {
			t.Errorf("%s: want the other client's text, disarmed, and got:\n%s", command, output)
		}
	}
}
