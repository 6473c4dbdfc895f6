package replication_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// The node has no leader to send the command to, and its client still gets a response (L1).
func TestShutdownFailsUnsentBatch(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		c.Isolate(c.follower.Addr(), true)
		unsent := startProposal(t, c.follower, setValue("db", "a"))
		if err := c.follower.Close(); err != nil {
			t.Fatal(err)
		}
		if err := Receive(t, unsent).Err; !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("got error %v, want ErrUnavailable", err)
		}
	})
}

func TestFlushWaitsForEarlierCommands(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		for name, delay := range map[string]func(){
			"queued": func() { imitateTransfer(c.leader) },
			"sent":   func() { c.beforePropose.once(func() { time.Sleep(100 * time.Millisecond) }) },
		} {
			delay()
			results := startProposal(t, c.leader, TryLockCmd(name))
			c.leader.Replicator.Flush()
			synctest.Wait()
			if len(results) == 0 {
				t.Errorf("Flush has not waited for the %s command", name)
			}
			Receive(t, results)
		}
	})
}

// The entry takes longer than Flush waits.
func TestShutdownCommitsEntryInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var beforePropose hook
		sim := DirsInMemory()
		sim.BeforePropose = beforePropose.call
		n := OpenConfig(t, node.Config{Dir: "data", Simulation: sim})
		beforePropose.once(func() { time.Sleep(2 * time.Second) })
		results := startProposal(t, n, setValue("db", "a"))
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if len(results) == 0 {
			t.Error("the node has closed its store before the entry was committed")
		}
		if got := Receive(t, results); got.Out.Code != locktable.Granted {
			t.Errorf("got code %d, error %v", got.Out.Code, got.Err)
		}
	})
}
