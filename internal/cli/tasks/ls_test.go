package tasks

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// responses is a server that has one JSON document for each path.
type responses map[string]string

func (r responses) RoundTrip(req *http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: http.StatusOK,
		Header:     http.Header{"Content-Type": {"application/json"}},
		Body:       io.NopCloser(strings.NewReader(r[req.URL.Path])),
	}, nil
}

// The job's next run is a day later than expected. Only its history tells a missed run from a pause.
func TestListSaysThatANewJobHasMissedItsFirstRun(t *testing.T) {
	const list = `{"tasks":[{"name":"job","status":"done","skipped":true,"next_run":"2000-01-03T02:30:00Z",
		"slot":{"start":"2000-01-01T02:30:00Z","end":"2000-01-02T02:30:00Z"}}]}`

	for outcome, want := range map[string]string{"missed": "job missed", "skipped": "job awaiting first run"} {
		flags := cmdutil.ServerFlags{Server: "http://locks.test", Timeout: cmdutil.Duration(time.Minute), Transport: responses{
			"/v1/tasks":             list,
			"/v1/tasks/job/history": `{"runs":[{"outcome":"` + outcome + `"}]}`,
		}}
		server, err := flags.Open()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Close() })

		var printed strings.Builder
		if _, err := new(lsCmd).printTable(t.Context(), server, &printed, url.Values{}); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(strings.Fields(printed.String()), " "); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
