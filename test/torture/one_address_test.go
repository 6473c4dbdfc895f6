//go:build linux && torture && clients

package torture

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// TestClientsBehindOneAddressOutlastPartition connects a holder, a waiter and `doubledutch run` to
// one node through a relay, and cuts that node off from its peers for longer than their TTL.
func TestClientsBehindOneAddressOutlastPartition(t *testing.T) {
	r := newTestRun(t)
	stall.RepeatIfStalled(t, 30*time.Second, func(ttl time.Duration) error {
		return outlastPartition(t, r, ttl)
	})
}

func outlastPartition(t *testing.T, r *testRun, ttl time.Duration) error {
	cutOff, healthy := r.c.nodes[0], r.c.nodes[1]
	relay := startStickyRelay(t, cutOff)
	name := harness.NewKey()

	lease, err := relay.newClient(t).Lock(t.Context(), name, client.TTL(ttl))
	if err != nil {
		return fmt.Errorf("the holder's acquire: %w", err)
	}

	waiter := relay.newClient(t)
	waited := make(chan error, 1)
	go func() {
		_, err := waiter.Lock(t.Context(), name, client.TTL(ttl))
		waited <- err
	}()
	if err := awaitQueuedWaiter(healthy, name); err != nil {
		return fmt.Errorf("the waiter did not join the queue: %w", err)
	}

	finishJob := startEndlessJob(t, r.c.program, relay.url, ttl)

	heal, err := r.net.disturb(disturbance{links: others(cutOff.index)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = heal() }()
	relay.target.Store(healthy)

	time.Sleep(ttl) // whatever is still valid afterwards has been renewed at another node
	checkRejectsWithoutClosing(t, cutOff)

	jobErr := finishJob()
	if err := errors.Join(lease.Err(), lease.Unlock(t.Context())); err != nil {
		return errors.Join(jobErr, fmt.Errorf("the holder: %w", err))
	}

	select {
	case err = <-waited:
	case <-time.After(startTimeout):
		err = errors.New("it did not get the free lock")
	}
	if err != nil {
		return errors.Join(jobErr, fmt.Errorf("the waiter: %w", err))
	}
	return jobErr
}

func awaitQueuedWaiter(at *node, name string) error {
	return eventually(startTimeout, func() error {
		var state struct {
			QueueLength int `json:"queue_length"`
		}
		if err := at.get("/v1/locks/"+name, &state); err != nil {
			return err
		}
		if state.QueueLength == 0 {
			return errNotYet
		}
		return nil
	})
}

// startEndlessJob starts a command under `doubledutch run`. finish lets the command end, and
// returns an error unless run has kept its lock until then.
func startEndlessJob(t *testing.T, program, server string, ttl time.Duration) (finish func() error) {
	marker := filepath.Join(t.TempDir(), "running")
	var output harness.Output
	job, err := harness.Start(harness.Command{
		Argv: []string{
			program, "run", harness.NewKey(), "--server", server, "--ttl", ttl.String(), "--",
			"sh", "-c", `touch "$0"; while [ -e "$0" ]; do sleep 1; done`, marker,
		},
		Stderr: &output,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(job.KillAll)

	err = eventually(startTimeout, func() error {
		_, err := os.Stat(marker)
		return err
	})
	if err != nil {
		t.Fatalf("the command did not start: %v\n%s", err, output.String())
	}

	return func() error {
		if err := os.Remove(marker); err != nil {
			return err
		}
		code, err := job.Exit(startTimeout)
		if err == nil && code != 0 {
			return fmt.Errorf("run exited with code %d:\n%s", code, output.String())
		}
		return err
	}
}

// checkRejectsWithoutClosing checks that a partitioned node leaves it to the client to move. The
// node cannot tell its partition from a loss of quorum, after which open connections work first.
func checkRejectsWithoutClosing(t *testing.T, partitioned *node) {
	keepAlive := &http.Client{Transport: &http.Transport{}, Timeout: startTimeout}
	defer keepAlive.CloseIdleConnections()

	resp, err := keepAlive.Post(partitioned.url+"/v1/locks/a", "application/json", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	if resp.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("the partitioned node responded with %s, want 503", resp.Status)
	}
	if resp.Close {
		t.Error("the partitioned node closed the connection")
	}
}

// A stickyRelay forwards TCP as a Kubernetes Service does: a change of its target affects only new
// connections.
type stickyRelay struct {
	url    string
	target atomic.Pointer[node]
}

func startStickyRelay(t *testing.T, target *node) *stickyRelay {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })

	relay := &stickyRelay{url: "http://" + listener.Addr().String()}
	relay.target.Store(target)
	go func() {
		for {
			front, err := listener.Accept()
			if err != nil {
				return
			}
			go relay.forward(front)
		}
	}()
	return relay
}

func (s *stickyRelay) forward(front net.Conn) {
	defer func() { _ = front.Close() }()
	back, err := net.Dial("tcp", strings.TrimPrefix(s.target.Load().url, "http://"))
	if err != nil {
		return
	}

	go func() {
		_, _ = io.Copy(back, front)
		_ = back.Close()
	}()
	_, _ = io.Copy(front, back)
}

func (s *stickyRelay) newClient(t *testing.T) *client.Client {
	dd, err := client.New([]string{s.url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dd.Close() })
	return dd
}
