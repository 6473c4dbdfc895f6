package cli_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// forgetOld is the command line of a bulk deletion, without its confirmation.
func forgetOld(more ...string) []string {
	return append([]string{"task", "forget", "--prefix", "app/", "--older-than", "90d"}, more...)
}

// listedTask returns an item of a listing that is done and old, unless fields override that.
func listedTask(name string, token int, fields string) string {
	task := map[string]string{"name": `"` + name + `"`, "token": fmt.Sprint(token), "status": `"done"`, "ended": `"2020-01-01T00:00:00.000Z"`}
	if field, value, found := strings.Cut(fields, "="); found {
		task[field] = value
	}
	var members []string
	for field, value := range task {
		members = append(members, fmt.Sprintf("%q:%s", field, value))
	}
	return "{" + strings.Join(members, ",") + "}"
}

// taskServer lists the given tasks, and passes deletions to forget.
func taskServer(t *testing.T, tasks []string, forget http.HandlerFunc) (url string, deletions func() []string) {
	url, requests := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			forget(w, r)
			return
		}
		w.Header().Set("Content-Type", jsonType)
		_, _ = io.WriteString(w, `{"tasks":[`+strings.Join(tasks, ",")+`]}`)
	})
	return url, func() (uris []string) {
		for len(requests) > 0 {
			if r := <-requests; r.method == http.MethodDelete {
				uris = append(uris, r.uri)
			}
		}
		slices.Sort(uris)
		return uris
	}
}

var forgotten = respondWith(http.StatusOK, jsonType, `{"forgotten":true}`)

func TestForgetByPrefixDeletesOnlyOldRunOnceTasks(t *testing.T) {
	t.Parallel()
	tasks := []string{listedTask("app/a", 7, ""), listedTask("app/b", 8, ""), listedTask("app/no-token", 0, "")}
	for _, spared := range []string{
		`status="running"`, `status="open"`, `status="failed"`, `status="unknown"`, `revision=3`, `queue_length=1`, `schedule={"every":60}`,
		`slot={"start":"2020-01-01T00:00:00Z"}`, `ended=null`, `ended="` + time.Now().AddDate(0, 0, -89).Format(time.RFC3339) + `"`,
	} {
		tasks = append(tasks, listedTask("app/spared", 9, spared))
	}
	url, deletions := taskServer(t, tasks, forgotten)

	r := doubledutch(t, forgetOld("--dry-run", "--yes", "--server", url)...).check(exitcode.OK, "would forget 2 of 13 tasks")
	if deleted := deletions(); r.out != "app/a\napp/b\n" || deleted != nil {
		t.Errorf("a dry run printed %q, and deleted %q", r.out, deleted)
	}
	doubledutch(t, forgetOld("--dry-run", "--json", "--server", url)...).check(exitcode.OK, `"count": 2`)

	r = doubledutch(t, forgetOld("--yes", "--server", url)...).run()
	if want := (result{out: "forgot 2 of 13 tasks\n"}); r != want {
		t.Errorf("got %+v, want %+v", r, want)
	}
	if got, want := deletions(), []string{"/v1/tasks/app%2Fa?token=7", "/v1/tasks/app%2Fb?token=8"}; !slices.Equal(got, want) {
		t.Errorf("deleted %q, want %q", got, want)
	}
}

func TestForgetByPrefixSkipsChangedRecordsAndStopsAtOtherErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status int
		code   string
		exit   int
		want   string
	}{
		{http.StatusNotFound, "no_task", exitcode.OK, "forgot 1 of 2 tasks\n"},
		{http.StatusConflict, "task_changed", exitcode.OK, "forgot 1 of 2 tasks\n"},
		{http.StatusForbidden, "forbidden", exitcode.Failure, "forgot 1 of 2 tasks, and then stopped: "},
	} {
		reject := respondWith(c.status, problemType, fmt.Sprintf(`{"status":%d,"code":%q,"title":"No","detail":"No."}`, c.status, c.code))
		url, _ := taskServer(t, []string{listedTask("app/a", 1, ""), listedTask("app/b", 2, "")}, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/a") {
				reject(w, r)
			} else {
				forgotten(w, r)
			}
		})
		doubledutch(t, forgetOld("--yes", "--server", url)...).check(c.exit, c.want)
	}
}

func TestForgetByPrefixNeedsAnAgeAndAConfirmation(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"--prefix app/ --yes":                           "--prefix needs --older-than",
		"--prefix app/ --older-than 1d":                 "--prefix needs --dry-run",
		"--prefix app/ --older-than 0 --yes":            "must be greater than zero",
		"--prefix app/ --older-than 1d --yes --token 1": "contradict each other",
		"--prefix --older-than 1d --yes":                `expected "<name>"`,
		"app/ --dry-run":                                "need --prefix",
	} {
		doubledutch(t, strings.Fields("task forget "+args)...).check(exitcode.Usage, want)
	}
	doubledutch(t, "task", "forget", "--prefix", "", "--older-than", "1d", "--yes").check(exitcode.Usage, "name")
}

func TestForgetHonoursADryRunInTheObjectOfItsGroup(t *testing.T) {
	t.Parallel()
	url, deletions := taskServer(t, []string{listedTask("app/42", 1, "")}, forgotten)
	doubledutch(t, forgetOld("--yes", "--config", tempFile(t, `{"task":{"dry-run":true}}`), "--server", url)...).check(exitcode.OK, "would forget 1")
	if got := deletions(); got != nil {
		t.Errorf("deleted %q", got)
	}
}

func TestForgetIgnoresTheSettingsOfOtherCommands(t *testing.T) {
	t.Parallel()
	url, deletions := taskServer(t, []string{listedTask("app/42", 1, "")}, forgotten)
	doubledutch(t, forgetOld("--config", tempFile(t, `{"yes":true}`), "--server", url)...).check(exitcode.Usage, "--prefix needs --dry-run")
	doubledutch(t, "task", "forget", "app/4", "--config", tempFile(t, `{"yes":true,"dry-run":true}`), "--server", url).
		withEnv("DOUBLEDUTCH_PREFIX=true", "DOUBLEDUTCH_OLDER_THAN=1s", "DOUBLEDUTCH_YES=true", "DOUBLEDUTCH_DRY_RUN=true").
		check(exitcode.OK, `forgot "app/4"`)
	if got := deletions(); !slices.Equal(got, []string{"/v1/tasks/app%2F4"}) {
		t.Errorf("deleted %q", got)
	}
}

func TestDryRunPrintsItsCutOffTime(t *testing.T) {
	t.Parallel()
	url, _ := taskServer(t, nil, forgotten)
	earliest := time.Now().Add(-3 * time.Minute).Truncate(time.Second)
	r := doubledutch(t, "task", "forget", "--prefix", "app/", "--older-than", "3m", "--dry-run", "--server", url).withEnv("TZ=UTC").run()
	line, _, _ := strings.Cut(r.stderr, "\n")
	cutOff, err := time.Parse("selecting done tasks that ended before "+time.DateTime, line)
	if err != nil || cutOff.Before(earliest) || time.Since(cutOff) < 3*time.Minute || r.out != "" {
		t.Errorf("got %+v, want a time three minutes ago (%v)", r, err)
	}
}
