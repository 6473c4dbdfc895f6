//go:build linux && torture

package torture

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/plainclients"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// Clients of the text API and of Redis do not retry a release, so each error would strand a lock.
func TestFollowersHideFailoverFromPlainClients(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIP: it runs in real time")
	}
	const (
		rounds = 3
		// Without a delay, a planned stop seldom meets a request in flight.
		roundTrip = 10 * time.Millisecond
		// A follower that takes longer than this to catch up reports an unknown outcome.
		catchUpTimeout = 240 * time.Millisecond
	)
	p := newLocalCluster(t, harness.Binary(t), roundTrip)

	for range rounds {
		for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
			stall.RepeatIfStalled(t, catchUpTimeout, func(time.Duration) error {
				report := p.loseLeaderUnderLoad(signal)
				for _, violation := range report.Violations {
					t.Errorf("the leader was %v: %s", signal, violation)
				}
				if len(report.Errors) > 0 || len(report.Stranded) > 0 {
					return fmt.Errorf("the leader was %v: %d errors %q, and %d stranded locks %q",
						signal, len(report.Errors), report.Errors, len(report.Stranded), report.Stranded)
				}
				return nil
			})
		}
	}
}

// loseLeaderUnderLoad sends signal to the leader while the followers have clients, and restarts it.
func (p *localCluster) loseLeaderUnderLoad(signal syscall.Signal) plainclients.Report {
	leader := p.leader()
	var followers []plainclients.Node
	for i, url := range p.urls {
		if i != leader {
			followers = append(followers, plainclients.Node{HTTP: strings.TrimPrefix(url, "http://"), Redis: p.redis[i]})
		}
	}
	p.outages++
	load := plainclients.Start(fmt.Sprint("outage", p.outages), followers...)
	load.AwaitProgress()

	_ = p.processes[leader].Signal(signal)
	_, err := p.processes[leader].Exit(startTimeout)
	load.AwaitProgress()
	report := load.Stop()
	if err != nil {
		p.t.Fatal(err)
	}

	p.start(leader)
	return report
}
