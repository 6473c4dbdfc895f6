//go:build linux && clients

package recipes

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/plainclients"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// Clients of the text API and of Redis do not retry a release, so each error would strand a lock.
// They use all three nodes directly, including the leader.
func TestTransferFailsNoPlainClient(t *testing.T) {
	const transfers = 6
	s := startBalancedSite(t)
	var nodes []plainclients.Node
	for i, address := range s.addresses {
		nodes = append(nodes, plainclients.Node{HTTP: address, Redis: s.redis[i], TLS: s.clientTLS(), APIKey: apiKey})
	}

	for range transfers {
		assertHarmless(t, func(prefix string) plainclients.Report {
			load := plainclients.Start(prefix, nodes...)
			load.AwaitProgress()

			s.transferLeadership(t)

			load.AwaitProgress()
			return load.Stop()
		})
	}
}

// Each node is back before HAProxy has noticed that it was gone. A node that stops can drop a rare
// request, so the clients start when it has exited.
func TestRestartedNodeFailsNoPlainClientBehindHAProxy(t *testing.T) {
	s := startBalancedSite(t)
	proxy := plainclients.Node{HTTP: s.listen, TLS: s.clientTLS(), APIKey: apiKey}

	for i := range s.nodes {
		assertHarmless(t, func(prefix string) plainclients.Report {
			s.stopNode(t, i)
			load := plainclients.Start(prefix, proxy)
			load.AwaitProgress()

			s.nodes[i] = s.startNode(t, i)
			s.awaitNode(t, i)
			s.awaitRotation(t)

			load.AwaitProgress()
			return load.Stop()
		})
	}
}

// assertHarmless fails the test unless trial's clients have seen no error, and stranded no lock.
// prefix is new in each call, and is for the names of their locks.
func assertHarmless(t *testing.T, trial func(prefix string) plainclients.Report) {
	t.Helper()

	// A follower that takes longer than this to catch up reports an unknown outcome.
	const catchUpTimeout = 240 * time.Millisecond
	stall.RepeatIfStalled(t, catchUpTimeout, func(time.Duration) error {
		report := trial(harness.NewKey()[:8])
		for _, violation := range report.Violations {
			t.Error(violation)
		}
		if len(report.Errors) > 0 || len(report.Stranded) > 0 {
			return fmt.Errorf("got the errors %q, and the stranded locks %q", report.Errors, report.Stranded)
		}
		return nil
	})
}

// startBalancedSite starts a site behind HAProxy.
func startBalancedSite(t *testing.T) *site {
	t.Helper()
	s := startSite(t)
	s.startProxy(t, HAProxy, WithStats(s.path("stats"))...)
	s.awaitRotation(t)
	return s
}

// awaitRotation waits until HAProxy considers all nodes healthy.
func (s *site) awaitRotation(t *testing.T) {
	t.Helper()
	stats := s.path("stats")
	harness.Eventually(t, "all checks pass", func() bool {
		return CheckServers(stats, "L7OK", len(s.nodes)) == nil && CheckServers(stats, "UP", len(s.nodes)) == nil
	})
}

func (s *site) clientTLS() *tls.Config {
	return &tls.Config{RootCAs: s.http.Transport.(*http.Transport).TLSClientConfig.RootCAs, ServerName: host}
}

func (s *site) stopNode(t *testing.T, i int) {
	t.Helper()
	if err := s.nodes[i].Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := s.nodes[i].wait(t); code != 0 {
		t.Fatalf("the node exited with %d after SIGTERM", code)
	}
}

// transferLeadership repeats the request, which is refused while no follower has caught up.
func (s *site) transferLeadership(t *testing.T) {
	t.Helper()
	err := harness.Poll(hangTimeout, harness.PollInterval, func() error {
		if status, body := s.send(t.Context(), "POST", "/v1/cluster/transfer", "{}"); status != http.StatusOK {
			return fmt.Errorf("the transfer got %d %s", status, body)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
