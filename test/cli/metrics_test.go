package cli_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// requireMetric checks that the server's metrics have the line, which is a series and its value.
func (r *server) requireMetric(line string) {
	r.t.Helper()
	response, err := http.Get(r.url + "/metrics")
	if err != nil {
		r.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()

	text, err := io.ReadAll(response.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	if !strings.Contains(string(text), "\n"+line+"\n") {
		r.t.Errorf("the metrics lack %q:\n%s", line, text)
	}
}

func TestMetricsPrefixFromEverySource(t *testing.T) {
	t.Parallel()
	config := tempFile(t, `{"serve": {"metrics-prefix": ["web/", "billing:"]}}`)

	for _, serve := range []*program{
		doubledutch(t, "--volatile", "--metrics-prefix", "web/", "--metrics-prefix", "billing:"),
		doubledutch(t, "--volatile").withEnv("DOUBLEDUTCH_METRICS_PREFIX=web/,billing:\r"),
		doubledutch(t, "--volatile", "--config", config),
	} {
		s := startServer(t, serve)
		s.acquire("billing:7", testKey("a"), "")

		s.requireMetric(`doubledutch_prefix_events_total{event="granted",prefix="billing:"} 1`)
		s.requireMetric(`doubledutch_prefix_events_total{event="granted",prefix="web/"} 0`)
	}
}

func TestServeChecksMetricsPrefixes(t *testing.T) {
	t.Parallel()
	var hundred strings.Builder
	for i := range 100 {
		fmt.Fprintf(&hundred, "p%d,", i)
	}

	for _, test := range []struct {
		name, list string
		code       int
		want       string
	}{
		{"unset", "", exitcode.OK, "is valid"},
		{"a hundred and a duplicate", hundred.String() + "p0", exitcode.OK, "is valid"},
		{"too many", hundred.String() + "p100", exitcode.Usage, "the maximum is 100"},
		{"wildcard", "web/*", exitcode.Usage, "has a wildcard"},
		{"two commas", "a,,b", exitcode.Usage, "a prefix is empty"},
		{"comma at the end", "a,", exitcode.Usage, "a prefix is empty"},
		{"escaped comma", `a\,b`, exitcode.Usage, "cannot contain a comma"},
		{"space after a comma", "a, b", exitcode.Usage, "with a space"},
		{"no-break space at the end", "a\u00a0", exitcode.Usage, "with a space"},
		{"one on each line", "a\nb", exitcode.Usage, "control character"},
		{"in double quotes", `"a/,b/"`, exitcode.Usage, "without quotes or brackets"},
		{"in single quotes", `'a/'`, exitcode.Usage, "without quotes or brackets"},
		{"a JSON list", `["a/","b/"]`, exitcode.Usage, "without quotes or brackets"},
		{"starts of names with a quote or brackets", `"lock:,[eu]`, exitcode.OK, "is valid"},
		{"Latin-1", "M\xfcller", exitcode.Usage, "UTF-8"},
	} {
		t.Run(test.name, func(t *testing.T) {
			doubledutch(t, "serve", "--check", "--volatile").withEnv("DOUBLEDUTCH_METRICS_PREFIX="+test.list).check(test.code, test.want)
		})
	}
}

func TestFencingEpochIsExportedBeforeTheFirstGrant(t *testing.T) {
	t.Parallel()
	original := startServer(t, doubledutch(t, "--volatile"))
	file, _ := original.backUp()

	for _, epoch := range []uint64{7000, 7001} {
		s := startServer(t, doubledutch(t, "--data-dir", restored(t, file, "--token-epoch", fmt.Sprint(epoch))))
		s.requireMetric(fmt.Sprint("doubledutch_fencing_epoch ", epoch))

		if token := s.acquire("db", testKey("a"), ""); token>>40 != epoch {
			t.Errorf("the first fencing token is %d, which is not in epoch %d", token, epoch)
		}
	}
}
