package simulation

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// These scenarios check that nodes without progress say so, and that they replace their leader only
// if that helps.

// trio is the machines of a scenario, by the roles that they have at its start.
type trio struct {
	*world
	leader, first, second *machine
	term                  uint64
}

func runTrio(t *testing.T, script func(c trio)) {
	t.Helper()
	runTrioWith(t, func(*options) {}, script)
}

func runTrioWith(t *testing.T, adjust func(*options), script func(c trio)) {
	t.Helper()
	violations := scenarioWith(t, 1, adjust, func(w *world) {
		leader := w.leader()
		followers := w.allExcept(leader)
		script(trio{w, leader, followers[0], followers[1], w.serving(leader).ClusterStats().Term})
	})
	for _, v := range violations {
		t.Error(v)
	}
}

func (c trio) crash(m *machine) {
	l, _ := m.current()
	c.kill(l, errors.New("killed"))
}

// writeLargeFor keeps a client of m busy for the given time.
func (c trio) writeLargeFor(m *machine, d time.Duration) {
	ctx, cancel := within(d)
	defer cancel()
	c.keepWritingLarge(ctx, m)
}

func (c trio) expectNoElection() {
	if s := c.serving(c.leader).ClusterStats(); !s.Leads || s.Term != c.term {
		c.violated("needless election", "the term has gone from %d to %d; %s leads: %v", c.term, s.Term, c.leader.name, s.Leads)
	}
}

func (c trio) expectService(machines ...*machine) {
	for _, m := range machines {
		if err := c.checkServes(m); err != nil {
			c.violated("L2", "%s %v", m.name, err)
		}
	}
}

// expectProblem checks that m is not ready, and that the leader lists it with the same reason.
func (c trio) expectProblem(m *machine, want string) {
	if s := c.serving(m).Status(); s.Ready || !strings.Contains(s.Reason, want) {
		c.violated("readiness", "%s is ready: %v, with the reason %q; want %q", m.name, s.Ready, s.Reason, want)
	}
	for _, s := range c.serving(c.leader).Members(context.Background()) {
		if s.Name == m.name && !strings.Contains(s.Problem, want) {
			c.violated("readiness", "%s is listed with the problem %q, want %q", m.name, s.Problem, want)
		}
	}
}

// The leader has no quorum without this follower.
func TestLoneFollowerThatCannotCallLeaderStaysInQuorum(t *testing.T) {
	runTrio(t, func(c trio) {
		c.crash(c.second)
		heal := c.impair(c.first, partialFault{out: link{firewalled: true}})
		c.writeLargeFor(c.leader, 20*time.Second)
		c.expectProblem(c.first, "does not respond")
		c.expectService(c.leader)
		heal()
		time.Sleep(silenceTimeout + time.Second) // the pending ping must fail before the next is sent
		c.expectService(c.first)
		c.expectNoElection()
	})
}

// The clients send nothing more, so the pings must show the fault. Whether a forwarded batch is retried
// in time to block them too depends on the scheduler, so the scenario is repeated.
func TestOneLostRequestPerFollowerReplacesLeader(t *testing.T) {
	for range 5 {
		runTrio(t, func(c trio) {
			c.impair(c.leader, partialFault{in: link{mtu: mtu}})
			ctx, cancel := within(time.Second)
			defer cancel()
			for _, m := range c.allExcept(c.leader) {
				go func() { _ = writeLarge(ctx, c.serving(m)) }()
			}
			time.Sleep(partialRecovery)
			c.expectService(c.first, c.second)
		})
	}
}

// Both followers object, but they could not elect another leader.
func TestFollowersThatCannotCallAnyoneKeepTheirLeader(t *testing.T) {
	runTrio(t, func(c trio) {
		for _, from := range c.allExcept(c.leader) {
			for _, to := range c.allExcept(from) {
				c.net.set(from.addr, to.addr, link{firewalled: true})
			}
		}
		c.writeLargeFor(c.leader, 20*time.Second)
		c.expectProblem(c.first, "does not respond")
		c.expectService(c.leader)
		c.expectNoElection()
	})
}

func TestFollowerThatGetsNoEntriesIsNotReady(t *testing.T) {
	runTrio(t, func(c trio) {
		c.net.set(c.leader.addr, c.first.addr, link{mtu: mtu})
		c.writeLargeFor(c.leader, partialRecovery)
		c.expectProblem(c.first, "has fallen behind")
		c.expectService(c.leader, c.second)
		c.expectNoElection()
	})
}

func TestLeaderThatCannotCommitAndCannotBeReplacedIsNotReady(t *testing.T) {
	runTrio(t, func(c trio) {
		c.crash(c.second)
		c.net.set(c.leader.addr, c.first.addr, link{mtu: mtu})
		c.writeLargeFor(c.leader, 20*time.Second)
		c.expectProblem(c.leader, "cannot replicate")
		c.expectProblem(c.first, "cannot replicate")
		c.expectNoElection()
	})
}

// The leader cannot commit, but neither could another one.
func TestSlowFollowersKeepTheirLeader(t *testing.T) {
	for name, slowDown := range map[string]func(l *process, d *disk, by time.Duration){
		"disk":  func(_ *process, d *disk, by time.Duration) { d.change(func() { d.latency = by }) },
		"apply": func(l *process, _ *disk, by time.Duration) { l.applyDelay.Store(int64(by)) },
		// The FSM's queue fills up, and the message that blocks has no entries, but only the commit index.
		"stalled apply": func(l *process, _ *disk, by time.Duration) { l.applyStall.Store(int64(by)) },
	} {
		t.Run(name, func(t *testing.T) {
			runTrio(t, func(c trio) {
				slowDownFollowers := func(by time.Duration) {
					for _, m := range c.allExcept(c.leader) {
						l, d := m.current()
						slowDown(l, d, by)
					}
				}
				slowDownFollowers(longestPause)
				leader, stalled := c.serving(c.leader), false
				for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(50 * time.Millisecond) {
					c.canWrite(leader)
					stalled = stalled || !leader.Status().Ready
				}
				if !stalled {
					t.Error("the leader was never held up")
				}
				slowDownFollowers(0)
				c.writeLargeFor(c.leader, longestPause+afterEffects)
				c.expectService(c.leader)
				c.expectNoElection()
			})
		})
	}
}

// The followers' clients keep the links to the leader busy. With 8 clients, a forwarded batch takes
// longer than a request may.
func TestSaturatedLinksCauseNoElection(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates a minute of heavy traffic")
	}
	const bandwidth = 12_000
	for _, clients := range []int{1, 8} {
		runTrio(t, func(c trio) {
			heal := c.impair(c.leader, partialFault{in: link{bandwidth: bandwidth}})
			ctx, cancel := within(30 * time.Second)
			defer cancel()
			var failed atomic.Int64
			var writers sync.WaitGroup
			for _, m := range slices.Repeat(c.allExcept(c.leader), clients) {
				writers.Go(func() {
					for n := c.serving(m); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
						if err := writeBytes(ctx, n, bandwidth); err != nil && ctx.Err() == nil {
							failed.Add(1)
						}
					}
				})
			}
			writers.Wait()
			if clients == 1 && failed.Load() > 0 {
				t.Errorf("%d writes have failed, although each needs the link for only a second", failed.Load())
			}
			heal()
			c.net.awaitDelayed()
			c.expectNoElection()
		})
	}
}

// The last message of an idle leader is a heartbeat, which can be old when the stall begins.
func TestShortStallOfIdleLeaderCausesNoElection(t *testing.T) {
	runTrio(t, func(c trio) {
		l, _ := c.leader.current()
		for range 20 {
			l.freeze()
			time.Sleep(c.opts.timing.Election * 19 / 20)
			l.unfreeze()
			time.Sleep(c.between(time.Second, 2*time.Second))
		}
		c.expectNoElection()
	})
}

// One follower crashes just as both have given up on the leader, which is then needed again.
func TestIgnoredLeaderReturnsIfNoOtherCanBeElected(t *testing.T) {
	runTrio(t, func(c trio) {
		c.impair(c.leader, partialFault{in: link{firewalled: true}})
		for start := time.Now(); !c.serving(c.first).Components().Engine.IgnoresLeader(); time.Sleep(100 * time.Microsecond) {
			if time.Since(start) > partialRecovery {
				c.violated("L2", "%s does not give up on its leader", c.first.name)
				return
			}
		}
		c.crash(c.second)
		time.Sleep(partialRecovery)
		c.expectService(c.leader)
	})
}

// The link between the last two voters fails at some point during the removal of their leader.
func TestClusterOfTwoSurvivesRemovalOfItsLeader(t *testing.T) {
	for _, after := range []time.Duration{5 * time.Millisecond, 50 * time.Millisecond, 150 * time.Millisecond} {
		runTrio(t, func(c trio) {
			leader := c.serving(c.leader)
			if err := leader.Remove(c.second.name); err != nil {
				c.violated("L2", "%s was not removed: %v", c.second.name, err)
			}
			for _, m := range c.machines {
				_, d := m.current()
				d.change(func() { d.latency = 20 * time.Millisecond })
			}
			go func() { _ = leader.Remove(c.leader.name) }()
			time.Sleep(after)
			heal := c.partition(c.leader)
			time.Sleep(4 * time.Second)
			heal()
			c.awaitWrite(c.first, time.Now())
		})
	}
}

// The leader reaches only the follower that it is removing, and then fails. The other two voters
// need that follower's vote.
func TestThreeOfFourElectLeaderAfterInterruptedRemoval(t *testing.T) {
	for _, idle := range []bool{true, false} { // an idle follower gets its removal by another path
		violations := scenarioOf(t, 1, 4, func(w *world) {
			old := w.leader()
			leader, followers := w.serving(old), w.allExcept(old)
			if !idle {
				w.canWrite(leader)
			}
			for _, m := range followers[1:] {
				w.net.set(old.addr, m.addr, link{mtu: 1}) // only entries are lost
			}
			// Remove would notice that these links have failed, which they can also do after its check.
			removed := w.serving(followers[0]).Components().Cluster.ID()
			go func() { _ = leader.Components().Engine.RemoveServer(removed, 0) }()
			time.Sleep(time.Second)
			l, _ := old.current()
			w.kill(l, errors.New("killed"))
			time.Sleep(partialRecovery)
			if err := w.checkServes(followers[1]); err != nil {
				w.violated("L2", "%s %v", followers[1].name, err)
			}
		})
		for _, v := range violations {
			t.Errorf("idle: %v: %s", idle, v)
		}
	}
}
