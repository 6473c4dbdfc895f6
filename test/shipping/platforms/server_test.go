//go:build linux && release

package platforms

import (
	"io"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// hangTimeout is a deadline that only a hanging process misses.
const hangTimeout = 2 * time.Minute

var servesOn = regexp.MustCompile(`serves on (http://\S+)`)

// serve starts a server and returns it with its URL.
func serve(t *testing.T, argv ...string) (*harness.Process, string) {
	t.Helper()
	var out harness.Output
	p, err := harness.Start(harness.Command{Argv: argv, Stdout: &out, Stderr: &out})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.KillAll()
		if t.Failed() {
			t.Logf("the server printed:\n%s", &out)
		}
	})
	for end := time.Now().Add(hangTimeout); time.Now().Before(end) && !p.IsGone(); time.Sleep(10 * time.Millisecond) {
		if m := servesOn.FindStringSubmatch(out.String()); m != nil {
			return p, m[1]
		}
	}
	t.Fatal("the server did not start")
	return nil, ""
}

func get(t *testing.T, url string) string {
	t.Helper()
	c := http.Client{Timeout: hangTimeout}
	resp, err := c.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
