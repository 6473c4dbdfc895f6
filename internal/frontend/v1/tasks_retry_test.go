package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// overtakenRetry returns a job whose hosts call once a day. The retry of its first run is pending, and
// its second run has succeeded. token is the fencing token of the failed attempt.
func overtakenRetry(t *testing.T) (j *job, token any) {
	j = newJob(t)
	j.at("09-01 02:30").fail(nightly)
	token = j.show()["token"]
	j.settle(fmt.Sprintf(`"verdict":"retry","token":%.0f`, token))
	j.wantFindings("task_attempt_failed")
	j.at("09-02 02:30").succeed(nightly)
	j.wantFindings("task_retry_pending")
	return j, token
}

func TestOvertakenRetryIsANoticeUntilItStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, _ := overtakenRetry(t)
		wantFields(t, parts(t, j.show(), "attention")[0], "severity=notice")
		j.at("09-03 02:30").claim(nightly, "status=claimed").wantFindings("task_retry_pending")
		j.complete()
		j.claim(nightly, "status=claimed requested=true").wantFindings("")
		j.complete()
		j.wantFindings("")
		j.wantHistory("succeeded succeeded succeeded")
	})
}

func TestAdvisedVerdictCancelsAnOvertakenRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, token := overtakenRetry(t)
		if advice := fmt.Sprint(parts(t, j.show(), "attention")[0]["advice"]); !strings.Contains(advice, fmt.Sprintf(`settle t done --token %.0f"`, token)) {
			t.Fatalf("the advice is %q", advice)
		}
		j.settle(fmt.Sprintf(`"verdict":"done","token":%.0f`, token))
		j.claim(nightly, "status=done").wantFindings("")
	})
}

func TestOvertakenRetryEndsWithItsHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, _ := overtakenRetry(t)
		for day := range task.MaxRuns {
			j.at(fmt.Sprintf("10-%02d 02:30", day+1)).succeed(nightly)
		}
		j.claim(nightly, "status=done").wantFindings("")
	})
}

func TestRequestThatNothingHasOvertakenIsNoNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.at("11-04 02:30").succeed(withinAnHour)
		j.at("11-05 12:00").settle(`"verdict":"retry"`)
		j.wantFindings("task_overdue")
		j.succeed(withinAnHour)
		j.control("trigger", "").wantFindings("")
	})
}

// Friday's period lasts until Monday, so Thursday's run is less than half a period before it.
func TestCallAfterAnEditKeepsFridaysRun(t *testing.T) {
	const before, after = `"cron":"30 2 * * MON-FRI"`, `"cron":"45 2 * * MON-FRI"`
	for callsByHand, want := range map[bool]string{false: skipped, true: "status=claimed"} {
		synctest.Test(t, func(t *testing.T) {
			j := newJob(t)
			j.at("11-07 02:30").succeed(before) // a Thursday
			if callsByHand {
				j.at("11-07 12:00").claim(after, skipped)
			}
			j.at("11-08 02:47").claim(after, want)
		})
	}
}
