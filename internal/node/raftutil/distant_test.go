package raftutil_test

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// distantTrio is a cluster whose leader has a pipeline to each follower.
type distantTrio struct {
	*Cluster
	leader, follower *Node
	disks            *Disks
}

// withDistantTrio runs test in a bubble.
func withDistantTrio(t *testing.T, test func(t *testing.T, c distantTrio)) {
	synctest.Test(t, func(t *testing.T) {
		c := distantTrio{disks: &Disks{}}
		sim := c.disks.Simulation()
		c.Cluster = OpenDistantCluster(t, distance, sim, sim, sim)
		_, c.leader = c.Leader()
		c.follower = c.Followers()[0]
		test(t, c)
	})
}

// startWrites starts an acquire of each lock at the leader, in overlapping entries.
func (c distantTrio) startWrites(t *testing.T, names ...string) (results []<-chan Result) {
	for _, name := range names {
		results = append(results, StartAcquire(t.Context(), c.leader, AcquireCmd(name, name, 0), node.Policy{}))
		time.Sleep(distance / 8)
	}
	return results
}

func TestDistantLeaderWithoutValidResponsesStepsDownOnTime(t *testing.T) {
	for name, respond := range map[string]func(resp *raft.AppendEntriesResponse, term uint64) error{
		"another server responds": func(resp *raft.AppendEntriesResponse, term uint64) error {
			*resp = raft.AppendEntriesResponse{RPCHeader: from("other"), Term: term, Success: true}
			return nil
		},
		"reset": func(*raft.AppendEntriesResponse, uint64) error { return io.ErrUnexpectedEOF },
		"silence": func(*raft.AppendEntriesResponse, uint64) error {
			time.Sleep(3 * time.Second)
			return io.ErrUnexpectedEOF
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDistantTrio(t, func(t *testing.T, c distantTrio) {
				committed := c.leader.Raft().CommitIndex()
				c.InterceptAppends(func(_ string, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, _ func() error) error {
					return respond(resp, req.Term)
				})
				start := time.Now()

				for _, results := range c.startWrites(t, "a", "b", "c") {
					if err := Receive(t, results).Err; !errors.Is(err, node.ErrUnknown) {
						t.Errorf("a write got the error %v, want an unknown outcome", err)
					}
				}
				if took, limit := time.Since(start), c.leader.Engine.SilenceTimeout()+distance; took > limit {
					t.Errorf("the leader stepped down after %v, want at most %v", took, limit)
				}
				if got := c.leader.Raft().CommitIndex(); got != committed {
					t.Errorf("the commit index has risen from %d to %d", committed, got)
				}
			})
		})
	}
}

// The follower acknowledges one request without getting it, and therefore rejects those behind it.
func TestDistantFollowerCatchesUpAfterRejection(t *testing.T) {
	withDistantTrio(t, func(t *testing.T, c distantTrio) {
		var skipped, rejected atomic.Bool
		c.InterceptAppends(func(to string, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, deliver func() error) error {
			if to == c.follower.Addr() && len(req.Entries) > 0 && !skipped.Swap(true) {
				*resp = raft.AppendEntriesResponse{Term: req.Term, Success: true}
				return nil
			}
			err := deliver()
			if err == nil && !resp.Success {
				rejected.Store(true)
			}
			return err
		})

		for _, results := range c.startWrites(t, "a", "b", "c", "d") {
			if got := Receive(t, results); got.Out.Code != locktable.Granted {
				t.Errorf("a write got code %d, error %v", got.Out.Code, got.Err)
			}
		}
		written := c.leader.FSM.AppliedIndex()
		time.Sleep(4 * distance)
		if applied := c.follower.FSM.AppliedIndex(); applied < written || !rejected.Load() {
			t.Errorf("the follower has applied %d of %d entries; rejected a request: %v", applied, written, rejected.Load())
		}
	})
}

func TestDistantFollowerAppliesNothingBeforeLeaderHasSynced(t *testing.T) {
	withDistantTrio(t, func(t *testing.T, c distantTrio) {
		synced := c.leader.Raft().LastIndex()
		gate := c.disks.Log(c.leader.Store.Name()).Gate
		gate.Lock()
		defer gate.Unlock()

		c.startWrites(t, "a", "b", "c")
		time.Sleep(4 * distance)
		if last, applied := c.follower.Raft().LastIndex(), c.follower.FSM.AppliedIndex(); last != synced+3 || applied > synced {
			t.Errorf("the follower has %d entries and has applied %d; want %d and %d", last, applied, synced+3, synced)
		}
	})
}

func TestDistantFollowerIsSentItsRemovalOnceThatIsCommitted(t *testing.T) {
	for name, before := range map[string]func(*testing.T, distantTrio){
		"idle": func(*testing.T, distantTrio) {},
		"busy": func(t *testing.T, c distantTrio) { c.startWrites(t, "a", "b", "c") },
	} {
		t.Run(name, func(t *testing.T) {
			withDistantTrio(t, func(t *testing.T, c distantTrio) {
				var told atomic.Bool
				c.InterceptAppends(func(to string, req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse, deliver func() error) error {
					for _, entry := range req.Entries {
						if to != c.follower.Addr() || entry.Type != raft.LogConfiguration {
							continue
						}
						told.Store(true)
						if c.leader.Raft().CommitIndex() < entry.Index {
							t.Error("the follower got its removal before that was committed")
						}
					}
					return deliver()
				})

				before(t, c)
				if err := c.leader.Engine.RemoveServer(c.follower.Cluster.ID(), 0); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * distance)
				if !told.Load() {
					t.Error("the follower was not told of its removal")
				}
			})
		})
	}
}

func TestIdleDistantLeaderRepeatsItsCommitIndexOnlyEverySecond(t *testing.T) {
	withDistantTrio(t, func(t *testing.T, c distantTrio) {
		var requests atomic.Int32
		c.InterceptAppends(func(to string, req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse, deliver func() error) error {
			if to == c.follower.Addr() && req.PrevLogEntry != 0 {
				requests.Add(1)
			}
			return deliver()
		})
		time.Sleep(3 * time.Second)
		if got := requests.Load(); got > 3 {
			t.Errorf("the follower got %d requests besides heartbeats in 3 s, want at most 3", got)
		}
	})
}
