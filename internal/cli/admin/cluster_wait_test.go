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
	frozen     bool
}

func (n degradedNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if n.frozen {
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
				w.Server, w.Timeout, w.Transport = "http://node.example", cmdutil.Duration(time.Minute), degradedNode{start.Add(c.leadsFor), c.frozen}
				server, err := w.Open()
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = server.Close() }()
				err = w.await(t.Context(), server)
				if took := time.Since(start); exitcode.Of(err) != exitcode.Unavailable || (took-c.want).Abs() > clusterPollInterval {
					t.Errorf("got %v after %v, want exit code 5 after %v", err, took, c.want)
				}
			})
		})
	}
}
