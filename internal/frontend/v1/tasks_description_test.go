package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// describe returns what the server says about a job.
func (j *job) describe(fields string, headers ...string) (text string, warning any) {
	j.Helper()
	response := j.srv.OK("POST", "/v1/tasks/t/due", "{"+fields+"}", headers...)
	return fmt.Sprint(response["description"]), response["warning"]
}

func TestDescriptionIgnoresADueRunAndAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t).at("11-04 02:30")
		whileDue, _ := j.describe(nightly)
		j.succeed(nightly)
		j.srv.OK("POST", "/v1/tasks/t/pause", "{}")
		whilePaused, _ := j.describe(nightly)

		if strings.Contains(whileDue, "11-04") || !strings.Contains(whileDue, "11-05 02:30") {
			t.Errorf("got %q, want the times from 11-05 on", whileDue)
		}
		if whilePaused != whileDue {
			t.Errorf("during a pause, got %q, want %q", whilePaused, whileDue)
		}
	})
}

func TestDueWarnsOfAJobThatMayNotRunAsIntended(t *testing.T) {
	const skipped, plain = "Runs will be skipped", "Next times"
	for name, test := range map[string]struct {
		fields      string
		headers     []string
		wantStart   string
		wantWarning bool
	}{
		"nightly":                   {nightly, nil, plain, false},
		"both day fields":           {`"cron":"0 9 1-7 * MON"`, nil, `"0 9 1-7 * MON" runs on`, true},
		"Quartz's weekdays":         {`"cron":"0 9 ? * 2-6"`, nil, "The weekday 2-6 is tue-sat here", true},
		"deadline within jitter":    {nightly + `,"start_within":0.5`, nil, skipped, true},
		"deadline in the header":    {nightly, []string{"Task-Start-Within", "0"}, skipped, true},
		"deadline beyond jitter":    {nightly + `,"start_within":0.501`, nil, plain, false},
		"less jitter, short period": {`"every":1,"start_within":0.2`, nil, plain, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				text, warning := newJob(t).describe(test.fields, test.headers...)
				if !strings.HasPrefix(text, test.wantStart) {
					t.Errorf("got %q, want it to start with %q", text, test.wantStart)
				}
				if warning != test.wantWarning {
					t.Errorf("warning is %v, want %v", warning, test.wantWarning)
				}
			})
		})
	}
}

func TestThursdayIsStoredInItsReleasedForm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.succeed(`"cron":"30 2 * * MON-THU"`)

		schedule := fmt.Sprint(j.srv.OK("GET", "/v1/tasks/t", "")["schedule"])
		if want := "30 2 * * MON-thu"; !strings.Contains(schedule, want) {
			t.Errorf("the schedule is %s, want %q", schedule, want)
		}
	})
}
