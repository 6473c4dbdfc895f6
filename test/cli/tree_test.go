package cli_test

import (
	"bufio"
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestBlockedLockIsNotShownAsFree(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("acquire", "--tree", "--ttl", "1h", "--owner", "ann", "t/").check(exitcode.OK, "")
	s.client("show", "t/").check(exitcode.OK, "t/: held, 0 waiting (subtree lock)")
	s.client("ls").check(exitcode.OK, "exclusive tree")
	s.client("show", "t/x").check(exitcode.OK, `t/x: blocked by "t/" (held by ann), 0 waiting`)
	s.startWaiter(t, "t/x", "1", "acquire", "--wait", "forever", "t/x")
	want := regexp.MustCompile(`BLOCKED BY +METADATA\n.* t/ +-\n`)
	if got := s.client("show", "t/x").run().out; !want.MatchString(got) {
		t.Errorf("got\n%s\nwant a match for %s", got, want)
	}
}

func TestWaitingMessageNamesTheSubtreeLock(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("acquire", "--tree", "--ttl", "1h", "--owner", "ann", "t/").check(exitcode.OK, "")
	cmd := s.client("run", "--verbose", "--wait", "1m", "t/x", "--", "true").command(t.Context())
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	want := regexp.MustCompile(`waiting for "t/x".*: blocked by "t/" \(held by ann\)`)
	if got, _ := bufio.NewReader(stderr).ReadString('\n'); !want.MatchString(got) {
		t.Errorf("got %q, want a match for %s", got, want)
	}
}

func TestTreeUsageErrors(t *testing.T) {
	for want, args := range map[string][]string{
		`write "t/"`:               {"acquire", "--tree", "t"},
		"not one of the requested": {"acquire", "--tree-on", "u/", "t/"},
		"a pool cannot contain":    {"acquire", "--tree", "--any", "t/,u/"},
		"has no permits":           {"acquire", "--tree", "--slots", "2", "t/"},
		"--tree needs a lock name": {"run", "--tree", "--once", "t/", "--", "true"},
	} {
		doubledutch(t, args...).check(exitcode.Usage, want)
	}
}

func TestCommandsNameTheTreeThatBlocksALock(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("acquire", "--tree", "tenant/", "--ttl", "1h", "--owner", "migration").check(exitcode.OK, "acquired")
	go s.rest("POST", "/v1/locks/tenant%2Finvoice", `{"wait":-1}`)
	waitFor(t, func() bool { return strings.Contains(s.client("ls").run().out, "0 (+1 blocked)") })
	s.client("show", "tenant/").check(exitcode.OK, "held, 0 waiting, blocks 1 waiter for other locks")
	const cause = `blocked by "tenant/" (held by migration)`
	s.client("ask", "tenant/invoice", "--reason", "late").check(exitcode.NotHeld, cause)
	s.client("break", "tenant/invoice", "--reason", "late", "--yes").check(exitcode.NotHeld, cause)
}
