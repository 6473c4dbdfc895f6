package cli_test

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// owners returns the owners of a lock's holders, separated by spaces.
func (r *server) owners(lock string) string {
	_, response := r.rest(http.MethodGet, "/v1/locks/"+lock, "")
	holders, _ := response["holders"].([]any)
	var owners []string
	for _, holder := range holders {
		owners = append(owners, fmt.Sprint(holder.(map[string]any)["owner"]))
	}
	return strings.Join(owners, " ")
}

// nowExpiresIn promises no bound, because the renewals of a session can extend a stopping lease.
const nowExpiresIn = "to stop; its lease now expires in "

// A stopper is a running command that waits for a stopping lease.
type stopper struct {
	cmd    *exec.Cmd
	output harness.Output
}

// startStopper returns once the command says that it is waiting.
func (r *server) startStopper(args ...string) *stopper {
	r.t.Helper()
	s := &stopper{cmd: r.client(args...).command(r.t.Context())}
	s.cmd.Stdout, s.cmd.Stderr = &s.output, &s.output
	if err := s.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = s.cmd.Wait() })
	harness.Eventually(r.t, "the command waits", func() bool { return strings.Contains(s.output.String(), nowExpiresIn) })
	return s
}

func (s *stopper) wantSuccess(t *testing.T, phrases ...string) {
	t.Helper()
	if err := s.cmd.Wait(); err != nil {
		t.Errorf("%v: %s", err, s.output.String())
	}
	for _, phrase := range phrases {
		if !strings.Contains(s.output.String(), phrase) {
			t.Errorf("%q is not in\n%s", phrase, s.output.String())
		}
	}
}

func TestBreakWaitsForTheHolder(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	key, token := s.client("acquire", "db", "--ttl", "9m", "--owner", "old").acquired()
	s.startWaiter(t, "db", "1", "acquire", "db", "--wait", "9m", "--owner", "next")

	breaker := s.startStopper("break", "db", "--reason", "hangs", "--by", "ann", "--yes")

	s.client("renew", "db", key).check(exitcode.NotHeld, "by ann: hangs")
	s.client("show", "db").check(exitcode.OK, fmt.Sprintf("old (fencing token %d) was told to stop by ann: hangs", token))
	s.client("ls").check(exitcode.OK, "old (stopping)")
	s.client("history", "db").check(exitcode.OK, "still held, but told to stop by ann: hangs")
	if strings.Contains(breaker.output.String(), "broke") {
		t.Errorf("break has not waited: %s", breaker.output.String())
	}

	s.client("release", "db", key).check(exitcode.NotHeld, "by ann: hangs")
	breaker.wantSuccess(t, fmt.Sprint("--now --only-token ", token), `broke the lease on "db"`)
	if got := s.owners("db"); got != "next" {
		t.Errorf("got the holder %q, want next", got)
	}
}

// The test adds the flags that the error advises to the same command.
func TestBreakOfALongLeaseAdvisesFlagsThatSpareTheNextHolder(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	for lock, test := range map[string]struct {
		holders int
		flags   string
	}{
		"plain":  {1, ""},
		"holder": {1, "--holder old"},
		"token":  {1, "--token 9007199254740991"},
		"all":    {2, "--all"},
	} {
		acquire := func(owner string) {
			s.client("acquire", lock, "--slots", "3", "--ttl", "1h", "--owner", owner).check(exitcode.OK, "")
		}
		for range test.holders {
			acquire("old")
		}
		line := "break " + lock + " --reason dead --yes " + test.flags

		failure := s.client(strings.Fields(line)...).check(exitcode.Held, "still held: the holder has been told "+nowExpiresIn)
		_, advice, _ := strings.Cut(failure.stderr, "repeat this command with ")
		acquire("next")
		s.client(strings.Fields(line+" "+advice)...).check(exitcode.OK, "broke")

		if got := s.owners(lock); got != "next" {
			t.Errorf("%s %s: got the holders %q, want next", line, advice, got)
		}
	}
}

func TestBreakEndsOnlyTheChosenHolders(t *testing.T) {
	t.Parallel()
	const everyone = "web-1 ci web-10 ci"
	s := startServer(t, doubledutch(t, "--volatile"))
	config := tempFile(t, `{"all":true}`)

	for i, test := range []struct {
		flags      string
		code       int
		says, left string
	}{
		{"", exitcode.Usage, "this would break 4 leases", everyone},
		{"--token 9007199254740991", exitcode.Usage, "--all", everyone},
		{"--owner web-1", exitcode.Usage, "choose a holder with --holder, and give your own name with --by", everyone},
		{"--holder= --all", exitcode.Usage, "--holder is empty", everyone},
		{"--holder web", exitcode.NotHeld, `the owner "web"`, everyone},
		{"--token 1", exitcode.NotHeld, "a fencing token up to 1", everyone},
		{"--holder ci", exitcode.Usage, "this would break 2 leases", everyone},
		{"--holder web-1", exitcode.OK, "broke the lease", "ci web-10 ci"},
		{"--holder ci --all", exitcode.OK, "broke 2 leases", "web-1 web-10"},
		{"--all", exitcode.OK, "broke 4 leases", ""},
	} {
		lock := fmt.Sprint("gpu", i)
		for owner := range strings.FieldsSeq(everyone) {
			s.rest(http.MethodPost, "/v1/locks/"+lock, fmt.Sprintf(`{"slots":4,"ttl":3600,"owner":%q}`, owner))
		}

		args := append([]string{"break", lock, "--reason", "dead", "--yes", "--now", "--config", config}, strings.Fields(test.flags)...)
		s.client(args...).withEnv("DOUBLEDUTCH_ALL=true").check(test.code, test.says)

		if got := s.owners(lock); got != test.left {
			t.Errorf("%q: got the holders %q, want %q", test.flags, got, test.left)
		}
	}
}

func TestForgetWaitsForTheClaimant(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	key, token := s.client("task", "claim", "job", "--ttl", "9m").acquired()

	forgetter := s.startStopper("task", "forget", "job", "--token", fmt.Sprint(token))

	s.client("task", "show", "job").check(exitcode.OK, "the task is stopping")
	s.client("task", "fail", "job", key, "--error", "stopped").run()
	forgetter.wantSuccess(t, `forgot "job"`)

	_, token = s.client("task", "claim", "job", "--ttl", "1h").acquired()
	s.client("task", "forget", "job", "--token", fmt.Sprint(token)).check(exitcode.Held, "repeat this command with --now")
	s.client("task", "forget", "job", "--token", fmt.Sprint(token), "--now").check(exitcode.OK, `forgot "job"`)
}

func TestEndSessionsSaysHowLongLeasesRemain(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	ann := s.client("token", "create", "ann", "--allow", "admin").check(exitcode.OK, "").printed()
	web := s.client("token", "create", "web", "--allow", "lock:*").as(ann).check(exitcode.OK, "").printed()

	s.client("acquire", "short", "--ttl", "9m").as(web).check(exitcode.OK, "")
	s.client("token", "end-sessions", "web").as(ann).check(exitcode.OK, `ended 1 session of "web"; their locks pass on when the work has stopped`)

	s.client("acquire", "long", "--ttl", "1h").as(web).check(exitcode.OK, "")
	s.client("token", "end-sessions", "web", "--json").as(ann).check(exitcode.Held, "repeat this command with --now")

	s.client("token", "end-sessions", "web", "--now").as(ann).check(exitcode.OK, "ended 2 sessions")
	s.client("history", "long").as(ann).check(exitcode.OK, "broken: its access token's sessions were ended")
}
