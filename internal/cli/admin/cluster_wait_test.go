package admin

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// degradedNode is a node whose only peer is unreachable.
type degradedNode struct {
	leadsUntil time.Time
	freezesAt  time.Time // zero for never
}

func (n degradedNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if !n.freezesAt.IsZero() && !time.Now().Before(n.freezesAt) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	leader := ""
	if time.Now().Before(n.leadsUntil) {
		leader = "n1"
	}
	body := fmt.Sprintf(`{"cluster_id": "c", "name": "n1", "leader": %q, "members": [{"name": "n1", "voter": true, "reachable": true}, {"name": "n2"}]}`, leader)
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func awaitAt(t *testing.T, w *clusterWaitCmd, node degradedNode) error {
	w.Server, w.Timeout, w.Transport = "http://node.example", cmdutil.Duration(time.Minute), node
	server, err := w.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	return w.await(t.Context(), server)
}

func TestClusterWaitReportsTheLastCauseThatItLearned(t *testing.T) {
	const within = 5 * time.Minute
	for _, c := range []struct {
		name         string
		freezesAfter time.Duration
		want         string
	}{
		{"every poll is answered", 2 * within, "n2 is unreachable"},
		{"the deadline interrupts a poll", within - time.Second, "n2 is unreachable"},
		{"the node stops responding", time.Second, "timed out waiting for a response from http://node.example"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				err := awaitAt(t, &clusterWaitCmd{Within: cmdutil.Duration(within)}, degradedNode{freezesAt: time.Now().Add(c.freezesAfter)})
				if exitcode.Of(err) != exitcode.Unavailable || !strings.Contains(err.Error(), c.want) {
					t.Errorf("got %v, want exit code 5 and %q", err, c.want)
				}
			})
		})
	}
}

func TestClusterWaitGivesUpWithoutALeader(t *testing.T) {
	const within, timeout, linger = 5 * time.Minute, 10 * time.Second, 5 * time.Second
	for _, c := range []struct {
		name                      string
		frozen                    bool
		leadsFor, timeout, linger time.Duration
		want                      time.Duration
	}{
		{name: "no leader", timeout: timeout, linger: linger, want: timeout},
		{name: "no response", frozen: true, timeout: timeout, linger: linger, want: timeout},
		{name: "the leader is lost later", leadsFor: time.Minute, timeout: timeout, linger: linger, want: time.Minute + timeout},
		{name: "a leader throughout", leadsFor: time.Hour, timeout: timeout, linger: linger, want: within},
		{name: "without --linger", timeout: timeout, want: within},
		{name: "without --leaderless-timeout", linger: linger, want: within},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				w := clusterWaitCmd{Within: cmdutil.Duration(within), Linger: cmdutil.Duration(c.linger), LeaderlessTimeout: cmdutil.Duration(c.timeout)}
				node := degradedNode{leadsUntil: start.Add(c.leadsFor)}
				if c.frozen {
					node.freezesAt = start
				}
				err := awaitAt(t, &w, node)
				if took := time.Since(start); exitcode.Of(err) != exitcode.Unavailable || (took-c.want).Abs() > clusterPollInterval {
					t.Errorf("got %v after %v, want exit code 5 after %v", err, took, c.want)
				}
			})
		})
	}
}
