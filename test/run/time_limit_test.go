//go:build linux

package run

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// startBeforeTimeLimit returns a run that has reached the state which a test needs before its time
// limit. start must start it with the given --max-runtime, and isReady must report that state. If the
// machine is too slow for a limit, that job is left to time out, and another starts with a longer one.
func startBeforeTimeLimit(t *testing.T, start func(limit time.Duration) *process, isReady func() bool) (p *process) {
	t.Helper()
	stall.Repeat(t, 2*time.Second, func(limit time.Duration) error {
		began := time.Now()
		p = start(limit)
		harness.Eventually(t, "the job is ready", func() bool { return isReady() || time.Since(began) >= limit })
		if time.Since(began) >= limit {
			return errors.New("the job was not ready before its time limit")
		}
		return nil
	})
	return p
}

func TestTimeLimitGivesTheCommandItsGracePeriod(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	script := `trap 'trap "" TERM; sleep 0.5; echo cleaned up; exit' TERM; echo started; while :; do sleep 0.1; done`

	var job *process
	startBeforeTimeLimit(t, func(limit time.Duration) *process {
		job = runScript(t, address, "db --ttl=1h --grace=20m --max-runtime="+limit.String(), script)
		return job
	}, func() bool { return strings.Contains(job.out.String(), "started") })

	job.wantOutput(exitcode.RunTimedOut, "cleaned up")
}

// The whole error is matched, so it has no room for a process's arguments, which may be secret, or for
// advice that would kill background work and record a success.
func TestTimeLimitNamesLeftoverProcesses(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	for name, c := range map[string]struct {
		processes string // their names, as formats for printf
		code      int
		want      string
	}{
		"one":                {"ssh", 0, "ssh"},
		"after a failure":    {"ssh", 3, "ssh"},
		"with the same name": {"ssh ssh ssh ssh", 0, "ssh"},
		"many":               {"$(seq -f step%g 50)", 0, `step\d+, step\d+, step\d+`},
		"control character":  {`'a\033b'`, 0, "a\uFFFDb"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Each process closes its output once it has its name, which ends the command substitution.
			script := fmt.Sprintf(`mkfifo never; started=$(for name in %s; do
				sh -c 'printf "$0" >/proc/self/comm; exec >&- 2>&-; read line <never' "$name" --password=secret &
				done); echo $$ >pid; exit %d`, c.processes, c.code)
			var job *cronJob
			var task string
			p := startBeforeTimeLimit(t, func(limit time.Duration) *process {
				job, task = &cronJob{T: t, dir: t.TempDir()}, fmt.Sprint(strings.ReplaceAll(name, " ", "-"), limit)
				return start(t, []string{"env", "-C", job.dir}, []string{"DOUBLEDUTCH_SERVER=http://" + address},
					"run", "--once", task, "--ttl=1h", "--max-runtime", limit.String(), "--leftover=leave", "--", "sh", "-c", script)
			}, func() bool { return job.daemon() != 0 && syscall.Kill(job.daemon(), 0) != nil })

			if code := p.code(); code != exitcode.RunTimedOut {
				t.Errorf("got exit code %d, want %d", code, exitcode.RunTimedOut)
			}
			want := fmt.Sprintf(`^timed out after \d+s with leftover processes: %s; the command had exited with %d \(see --leftover\)$`, c.want, c.code)
			record, err := newClient(t, address).Task(t.Context(), task)
			if err != nil || !regexp.MustCompile(want).MatchString(record.Error) || !strings.Contains(p.stderr.String(), record.Error) {
				t.Errorf("got the task %+v and %v, want the error %s", record, err, want)
			}
		})
	}
}
