package cli_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

var stopJob = []string{"task", "stop", "job", "--reason", "it hangs", "--by", "ann", "--yes"}

func (r *server) stopJob(flags ...string) *program {
	return r.client(slices.Concat(stopJob, flags)...)
}

func TestTaskStopWaitsForTheClaimantAndSaysWhatFollows(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	key, token := s.client("task", "claim", "job", "--ttl", "9m", "--retry-delay", "1h").acquired()

	stopper := s.startStopper(stopJob...)

	s.client("task", "renew", "job", key).check(exitcode.NotHeld, "by ann: it hangs")
	if strings.Contains(stopper.output.String(), "stopped attempt") {
		t.Errorf("task stop has not waited: %s", stopper.output.String())
	}
	s.client("task", "fail", "job", key, "--error", "cancelled").run()
	stopper.wantSuccess(t, fmt.Sprint("--now --token ", token),
		`stopped attempt 1 of "job"; the task is open and can be claimed in`, "stopped by ann: it hangs")
}

// The test adds the flags that the error advises to the same command.
func TestTaskStopOfALongClaimAdvisesFlagsThatSpareTheNextAttempt(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("task", "claim", "job", "--ttl", "1h").check(exitcode.OK, "")

	// A setting that is meant for another command neither chooses the attempt nor ends it at once.
	failure := s.stopJob("--config", tempFile(t, `{"now":true,"token":7}`)).
		withEnv("DOUBLEDUTCH_NOW=true", "DOUBLEDUTCH_TOKEN=7").check(exitcode.Held, "still held")
	_, advice, _ := strings.Cut(failure.stderr, "repeat this command with ")
	s.stopJob(strings.Fields(advice+" --json")...).check(exitcode.OK, `"status": "open"`)

	key, _ := s.client("task", "claim", "job", "--ttl", "1h").acquired()
	s.stopJob(strings.Fields(advice)...).check(exitcode.NotHeld, "nothing was stopped: the running attempt has fencing token")
	s.client("task", "renew", "job", key).check(exitcode.OK, "")
}

func TestTaskStopExitsWith4OnlyIfTheAttemptIsNotRunning(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.stopJob().check(exitcode.NotHeld, "the task has no record")

	key, _ := s.client("task", "claim", "job", "--ttl", "1h").acquired()
	failsFirst := s.proxy(func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/stop") {
			s.rest(http.MethodPost, "/v1/tasks/job/fail", `{"key":"`+key+`"}`)
		}
		return false
	})
	doubledutch(t, slices.Concat(stopJob, []string{"--server", failsFirst})...).check(exitcode.NotHeld, "has ended meanwhile")
	s.stopJob().check(exitcode.NotHeld, "the task is open")

	_, token := s.client("task", "claim", "job", "--ttl", "1h").acquired()
	s.client("task", "forget", "job", "--token", fmt.Sprint(token)).check(exitcode.Held, "")
	s.stopJob("--now").check(exitcode.Failure, "is being deleted")
}

func TestWrongCommandsForAHungAttemptChangeNothing(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	key, _ := s.client("task", "claim", "job", "--ttl", "1h").acquired()

	s.client("break", "job", "--reason", "it hangs", "--yes").check(exitcode.NotHeld, `"doubledutch task stop"`)
	s.client("task", "forget", "job").check(exitcode.Failure, `"doubledutch task stop"`)
	s.client("task", "stop", "job", "--reason", "it hangs").check(exitcode.Usage, "pass --yes")
	s.client("task", "stop", "job", "--reason", "", "--yes").check(exitcode.Usage, "--reason")
	s.stopJob("--token", "0").check(exitcode.Usage, "--token must be 1 or more")

	s.client("task", "renew", "job", key).check(exitcode.OK, "")
}

func TestTaskStopOfAnAtMostOnceTaskSaysWhoAndWhy(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	s.client("task", "claim", "job", "--ttl", "1h", "--at-most-once").check(exitcode.OK, "")

	s.stopJob("--now").check(exitcode.OK, "without a result (last error: stopped by ann: it hangs); resolve it")
}
