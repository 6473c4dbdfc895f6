//go:build linux && release

package deploy

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// fakeClock replaces the time in notify.sh, which is the variable SECONDS. Once unset, it no longer
// advances by itself. Each pause takes ten minutes, and is recorded. The n-th watcher runs for the
// n-th of the given seconds, and later ones for no time.
const fakeClock = `
unset SECONDS; SECONDS=0 lifetimes=(%s) watchers=0
sleep() { echo "$1" >>"${BASH_ENV%%/*}/pauses"; SECONDS=$((SECONDS + 600)); }
wait() { SECONDS=$((SECONDS + ${lifetimes[watchers]:-0})) watchers=$((watchers + 1)); builtin wait "$@"; }
`

func TestNotifierWhoseWatcherFails(t *testing.T) {
	t.Parallel()
	prereq.Tool(t, "curl")
	prereq.Tool(t, "jq")
	for _, c := range []struct {
		name, flag, lifetimes string
		message               string // in the only message, if there is one
		pauses                int
	}{
		{name: "revoked access token", lifetimes: "29", message: "doubledutch: ", pauses: 6},
		{name: "wrong flag", flag: "--<b>", message: "unknown flag --&lt;b&gt;", pauses: 6},
		{name: "password in the address", flag: "--server=http://ops:sec,ret@127.0.0.1:1", message: "--server: a server address must not", pauses: 6},
		{name: "password in a stray argument", flag: "http://ops:sec,ret@127.0.0.1:1", message: "unexpected argument (a URL)", pauses: 6},
		// The restart loads an access token that has replaced the revoked one.
		{name: "later failure", lifetimes: "30"},
		{name: "later failure of a retry", lifetimes: "0 0 30", message: "doubledutch: ", pauses: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, "DOUBLEDUTCH_API_KEY="+adminKey)
			token, err := s.command("token", "create", "notify", "--allow", "read:*").Output()
			if err != nil {
				t.Fatal(err)
			}
			s.doubledutch(0, "token", "revoke", "notify")
			pauses := s.write("pauses", "")
			notifier := s.background(append([]string{
				"env", "DOUBLEDUTCH_API_KEY=" + string(token), "BASH_ENV=" + s.write("clock", fmt.Sprintf(fakeClock, c.lifetimes)),
				filepath.Join(root, "deploy/monitoring/notify.sh"),
			}, strings.Fields(c.flag)...)...)

			if code, err := notifier.Exit(hangTimeout); err != nil || code == 0 {
				t.Fatalf("the script ended with %d (%v), want a failure", code, err)
			}
			if got, want := mustRead(t, pauses), strings.Repeat("10\n", c.pauses); got != want {
				t.Errorf("got the pauses %q, want %q", got, want)
			}
			if c.message != "" {
				if len(s.messages) == 0 {
					t.Fatal("the chat has heard nothing")
				}
				s.expect("new: Monitoring has stopped: notify.sh\n", c.message, "restart the script")
			}
			if len(s.messages) > 0 {
				t.Errorf("unexpected message: %s", <-s.messages)
			}
		})
	}
}

// A retry that succeeds must report findings as usual.
func TestNotifierReportsAFailureWhoseStatusBashHasLost(t *testing.T) {
	t.Parallel()
	prereq.Tool(t, "curl")
	prereq.Tool(t, "jq")
	s := newSite(t)
	// No function can return -1, so this one sets the script's variable.
	lossy := s.write("wait", `wait() { builtin wait "$@" || status=-1; }`)
	s.background("env", "BASH_ENV="+lossy, filepath.Join(root, "deploy/monitoring/notify.sh"), "--wrong")
	s.expect("new: Monitoring has stopped", "unknown flag")
}

func TestNotifierRecoversWithoutARestart(t *testing.T) {
	t.Parallel()
	prereq.Tool(t, "curl")
	prereq.Tool(t, "jq")
	s := newSite(t)
	// The file is missing until the first pause.
	key := filepath.Join(s.dir, "key")
	clock := s.write("clock", fmt.Sprintf("sleep() { echo %s >%q; }", harness.NewKey(), key))
	s.background("env", "BASH_ENV="+clock, filepath.Join(root, "deploy/monitoring/notify.sh"), "--api-key-file", key)
	s.expect("new: Monitoring has stopped", "no such file")
	s.breakJobs()
	s.expect("new: Task overdue: nightly\n")
}
