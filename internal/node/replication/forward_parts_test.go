package replication_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/fsm"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

const (
	// The round trip between any two nodes. A forwarded command needs two.
	siteRoundTrip    = 50 * time.Millisecond
	forwardRoundTrip = 2 * siteRoundTrip
	// Commands that are this far apart leave at once, each in its own part.
	partInterval = 10 * time.Millisecond
)

// partsTrio is a distant cluster, in which the tests send their commands through follower.
type partsTrio struct {
	*Cluster
	t                       *testing.T
	leader, follower, third *Node

	mu      sync.Mutex        // guards arrived
	arrived []arrivedCommands // since the last call of script
}

// arrivedCommands describes a batch or a part that has reached a leader.
type arrivedCommands struct {
	term, sequence uint64
	position, size int
}

// withParts runs test in a bubble.
func withParts(t *testing.T, test func(t *testing.T, c *partsTrio)) {
	synctest.Test(t, func(t *testing.T) {
		c := &partsTrio{Cluster: OpenDistantCluster(t, siteRoundTrip, nil, nil, nil), t: t}
		c.AwaitLevel(command.Version)
		_, c.leader = c.Leader()
		followers := c.Followers()
		c.follower, c.third = followers[0], followers[1]
		c.script()
		test(t, c)
	})
}

// script passes the next forwarded requests through one step each, and delivers all later ones.
func (c *partsTrio) script(steps ...ForwardInterceptor) { c.scriptThen(steps, passOn) }

// scriptThen is like script, but passes the later requests through rest.
func (c *partsTrio) scriptThen(steps []ForwardInterceptor, rest ForwardInterceptor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.arrived = nil

	c.InterceptForwards(func(ctx context.Context, req *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
		msg := req.GetForward()
		c.mu.Lock()
		index := len(c.arrived)
		c.arrived = append(c.arrived, arrivedCommands{
			term:     req.GetTerm(),
			sequence: msg.GetSequence(),
			position: int(msg.GetPosition()),
			size:     len(msg.GetCommands()),
		})
		c.mu.Unlock()

		if index < len(steps) {
			return steps[index](ctx, req, deliver)
		}
		return rest(ctx, req, deliver)
	})
}

func (c *partsTrio) arrivals() []arrivedCommands {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.arrived)
}

// sendAsParts proposes each command in its own part of one batch, and returns the results.
func (c *partsTrio) sendAsParts(cmds ...*command.Command) []node.Proposal {
	c.t.Helper()
	proposals := make([]node.Proposal, len(cmds))
	var senders sync.WaitGroup
	for i, cmd := range cmds {
		proposals[i].Command = cmd
		senders.Go(func() { c.follower.ProposeAll(c.t.Context(), proposals[i:i+1]) })
		time.Sleep(partInterval)
	}
	senders.Wait()

	arrived := c.arrivals()
	for i := range cmds {
		if i >= len(arrived) || arrived[i].position != i || arrived[i].sequence != arrived[0].sequence {
			c.t.Fatalf("the commands have not left as the parts of one batch: %+v", arrived)
		}
	}
	return proposals
}

// keepSending proposes cmds through the follower once in each partInterval, for the given time. The
// returned function waits for the results, and returns their errors.
func (c *partsTrio) keepSending(length time.Duration, cmds ...*command.Command) (wait func() []error) {
	rounds := make([][]node.Proposal, length/partInterval)
	var senders sync.WaitGroup
	for i := range rounds {
		senders.Go(func() { rounds[i] = proposeAll(c.t, c.follower, cmds...) })
		time.Sleep(partInterval)
	}

	return func() (errs []error) {
		senders.Wait()
		for _, proposal := range slices.Concat(rounds...) {
			if proposal.Err != nil {
				errs = append(errs, proposal.Err)
			}
		}
		return errs
	}
}

// followerWatch returns the watch of the batch that the follower has in flight.
func (c *partsTrio) followerWatch() *fsm.Watch {
	field := reflect.ValueOf(c.follower.FSM).Elem().FieldByName("watch")
	return (*atomic.Pointer[fsm.Watch])(field.Addr().UnsafePointer()).Load()
}

func doNothing() *command.Command { return command.FromPoll(&command.Poll{}) }

// The steps of a script follow.

type deliverFunc = func() *command.PeerResponse

func passOn(_ context.Context, _ *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
	return deliver(), nil
}

func dropResponse(_ context.Context, _ *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
	deliver()
	return nil, errResponseLost
}

func delayRequest(delay time.Duration) ForwardInterceptor {
	return func(_ context.Context, _ *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
		time.Sleep(delay)
		return deliver(), nil
	}
}

func delayResponse(delay time.Duration) ForwardInterceptor {
	return func(_ context.Context, _ *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
		defer time.Sleep(delay)
		return deliver(), nil
	}
}

// withholdRequest breaks the connection, and passes the function that delivers the request to late.
func withholdRequest(late chan<- deliverFunc) ForwardInterceptor {
	return func(_ context.Context, _ *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
		late <- deliver
		return nil, errResponseLost
	}
}

// rejectCommand has the leader accept the position of a part, but reject its only command.
func rejectCommand(_ context.Context, req *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
	req.GetForward().Commands[0] = doNothing()
	resp := deliver()
	resp.GetForwarded().Outcomes[0] = &command.WireOutcome{Failure: command.WireOutcome_UNAVAILABLE}
	return resp, nil
}

func TestBusyDistantFollowerNeedsTwoRoundTrips(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		var senders sync.WaitGroup
		defer senders.Wait()
		for i := range 30 {
			senders.Go(func() {
				start := time.Now()
				assertCode(t, proposeAll(t, c.follower, releaseValue("free"))[0], locktable.NotHeld)
				if took := time.Since(start); took > siteRoundTrip*9/4 {
					t.Errorf("command %d has taken %v, with a round trip of %v", i, took, siteRoundTrip)
				}
			})
			time.Sleep(partInterval)
		}
	})
}

func TestNearFollowerSendsNoParts(t *testing.T) {
	withTrio(t, func(t *testing.T, near trio) {
		c := &partsTrio{Cluster: near.Cluster, t: t, follower: near.follower}
		c.scriptThen(nil, delayResponse(forwardRoundTrip)) // as from a busy leader

		if errs := c.keepSending(5*forwardRoundTrip, doNothing())(); len(errs) > 0 {
			t.Error(errs)
		}

		if arrived := c.arrivals(); len(arrived) > 6 {
			t.Errorf("commands have not waited for the batch in flight: %+v", arrived)
		}
	})
}

func TestPartsKeepTheirOrderIfSecondArrivesFirst(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		c.script(delayRequest(3 * partInterval))

		results := c.sendAsParts(setValue("db", "a"), releaseValue("db"))

		assertCode(t, results[0], locktable.Granted)
		assertCode(t, results[1], locktable.Released)
		if arrived := c.arrivals(); len(arrived) != 2 {
			t.Errorf("the second part has not waited for the first: %+v", arrived)
		}
	})
}

// The leader rejects the second part, and both are resent. The first copy must not take effect later.
func TestPartsKeepTheirOrderIfFirstIsLost(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		late := make(chan deliverFunc, 1)
		c.script(withholdRequest(late))

		results := c.sendAsParts(releaseValue("db"), setValue("db", "b"))

		assertCode(t, results[0], locktable.Released)
		assertCode(t, results[1], locktable.Granted)
		(<-late)()
		MustPropose(t, c.leader, renewCmd("b", 0), locktable.Renewed)
	})
}

// The second part waits at the leader when the fence arrives, and the first arrives just after that.
func TestPartsKeepTheirOrderIfFenceOvertakesBoth(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		MustPropose(t, c.leader, setValue("other", "b"), locktable.Granted)
		late := make(chan deliverFunc, 2)
		var stragglers sync.WaitGroup
		defer stragglers.Wait()
		arriveAfter := func(delay time.Duration, deliver deliverFunc) {
			stragglers.Go(func() {
				time.Sleep(delay)
				if resp := deliver(); resp.GetError() == nil {
					t.Errorf("a part was accepted around the fence: %v", resp)
				}
			})
		}
		fence := func(ctx context.Context, req *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
			first, second := <-late, <-late
			arriveAfter(0, second)
			arriveAfter(2*partInterval, first)
			return delayRequest(partInterval)(ctx, req, deliver)
		}
		c.script(withholdRequest(late), withholdRequest(late), fence)

		results := c.sendAsParts(releaseValue("db"), releaseValue("other"))

		assertCode(t, results[0], locktable.Released)
		assertCode(t, results[1], locktable.Released)
	})
}

// The outcomes differ from one position to the next, so each must come from its own command.
func TestReleasesInPartsAreAnsweredFromTheLog(t *testing.T) {
	for name, first := range map[string]ForwardInterceptor{
		"all responses are lost":     dropResponse,
		"the first part is finished": passOn,
	} {
		t.Run(name, func(t *testing.T) {
			withParts(t, func(t *testing.T, c *partsTrio) {
				MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
				c.script(first, dropResponse, dropResponse)

				results := c.sendAsParts(releaseValue("free"), releaseValue("db"), releaseValue("free"))

				assertCode(t, results[0], locktable.NotHeld)
				assertCode(t, results[1], locktable.Released)
				assertCode(t, results[2], locktable.NotHeld)
			})
		})
	}
}

func TestRenewalSucceedsIfOnlyItsPartLosesTheResponse(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
		MustPropose(t, c.leader, setValue("other", "b"), locktable.Granted)
		c.script(dropResponse)

		results := c.sendAsParts(renewCmd("a", 0), releaseValue("other"))

		assertCode(t, results[0], locktable.Renewed)
		assertCode(t, results[1], locktable.Released)
	})
}

// A second copy of the acquire would overtake the release, and the lock would stay held.
func TestRejectedPartIsNotResentIfLaterOneIsApplied(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		c.script(rejectCommand, delayResponse(forwardRoundTrip))

		results := c.sendAsParts(setValue("db", "a"), releaseValue("db"))

		if err := results[0].Err; !errors.Is(err, node.ErrUnavailable) || errors.Is(err, node.ErrUnknown) {
			t.Errorf("the acquire got code %d, error %v; want a rejection", results[0].Outcome.Code, err)
		}
		assertCode(t, results[1], locktable.NotHeld)
		MustPropose(t, c.leader, setValue("db", "b"), locktable.Granted)
	})
}

func TestRejectedPartsAreResentTogether(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		c.script(rejectCommand, rejectCommand)

		results := c.sendAsParts(setValue("db", "a"), releaseValue("db"))

		assertCode(t, results[0], locktable.Granted)
		assertCode(t, results[1], locktable.Released)
	})
}

// The leader fails when it has committed the first part. The second has not reached it.
func TestPartsSurviveFailover(t *testing.T) {
	for name, successorIn := range map[string]func(*partsTrio) *Node{
		"sender is elected":     func(c *partsTrio) *Node { return c.follower },
		"other node is elected": func(c *partsTrio) *Node { return c.third },
	} {
		t.Run(name, func(t *testing.T) {
			withParts(t, func(t *testing.T, c *partsTrio) {
				MustPropose(t, c.leader, setValue("db", "a"), locktable.Granted)
				successor := successorIn(c)
				commitAndFail := func(_ context.Context, _ *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
					deliver()
					c.Isolate(c.leader.Addr(), true)
					successor.Engine.StartElection(successor.Raft().CurrentTerm())
					return nil, errResponseLost
				}
				late := make(chan deliverFunc, 2)
				c.script(commitAndFail, withholdRequest(late), withholdRequest(late))

				results := c.sendAsParts(releaseValue("db"), setValue("db", "b"), releaseValue("db"))

				assertCode(t, results[0], locktable.Released)
				assertCode(t, results[1], locktable.Granted)
				assertCode(t, results[2], locktable.Released)
				if !successor.Leads() {
					t.Error("another node was elected")
				}
			})
		})
	}
}

// The follower learns of a new leader while it waits for a command that continues its batch.
func TestPartKeepsTheTermOfItsBatch(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		firstTerm := c.leader.Engine.Term()
		c.script(delayResponse(forwardRoundTrip))
		first := startProposal(t, c.follower, doNothing())
		c.third.Engine.StartElection(firstTerm)
		for c.follower.Cluster.LeaderAddress() != c.third.Addr() {
			time.Sleep(time.Millisecond)
		}

		MustPropose(t, c.follower, setValue("db", "a"), locktable.Granted)

		Receive(t, first)
		if second := c.arrivals()[1]; second.position != 1 || second.term != firstTerm {
			t.Errorf("got %+v, want a second part in term %d", second, firstTerm)
		}
	})
}

// The rules for changes of access tokens rely on this.
func TestBarrierWaitsForEarlierParts(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		c.script(delayResponse(forwardRoundTrip))
		earlier := startProposal(t, c.follower, setValue("db", "a"))
		time.Sleep(partInterval)

		if err := c.follower.Replicator.Barrier(t.Context()); err != nil {
			t.Error(err)
		}

		synctest.Wait()
		if len(earlier) == 0 || c.arrivals()[1].position != 1 {
			t.Errorf("the barrier has not followed the earlier part: %+v", c.arrivals())
		}
	})
}

// This needs a cluster on a LAN, where a revocation takes less time than a part may wait.
func TestRevocationRejectsWaitingPart(t *testing.T) {
	withTrio(t, func(t *testing.T, c trio) {
		addAccessToken(t, c.leader, "bob")
		term := c.leader.Engine.Term()
		first := &command.Forward{Sender: 7, Sequence: 1, Commands: []*command.Command{doNothing()}}
		second := &command.Forward{Sender: 7, Sequence: 1, Position: 1, Commands: []*command.Command{setValue("db", "a")}}
		second.Access = c.leader.FSM.AccessTokens().Seen()
		responses := make(chan *command.PeerResponse, 1)
		go func() { responses <- c.leader.Replicator.HandleForward(t.Context(), term, second) }()
		synctest.Wait()

		revokeAccessToken(t, c.leader, "bob")
		c.leader.Replicator.HandleForward(t.Context(), term, first)

		resp := <-responses
		if outcomes := resp.GetForwarded().GetOutcomes(); len(outcomes) != 1 || outcomes[0].GetFailure() != command.WireOutcome_UNAVAILABLE {
			t.Errorf("got %v, want the part admitted and its command rejected", resp)
		}
		MustPropose(t, c.leader, setValue("db", "b"), locktable.Granted)
	})
}

// The first part is delayed until a revocation has been confirmed without the follower's barriers.
func TestRevocationRejectsDelayedPartsWithoutResend(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		addAccessToken(t, c.leader, "bob")
		confirmed := make(chan struct{})
		awaitConfirmation := func(_ context.Context, _ *command.PeerRequest, deliver deliverFunc) (*command.PeerResponse, error) {
			<-confirmed
			return deliver(), nil
		}
		c.script(awaitConfirmation, awaitConfirmation)
		time.AfterFunc(siteRoundTrip, func() {
			defer close(confirmed)
			revokeAccessToken(t, c.leader, "bob")
		})

		results := c.sendAsParts(setValue("db", "a"), setValue("other", "b"))

		for _, result := range results {
			if !errors.Is(result.Err, node.ErrUnavailable) || errors.Is(result.Err, node.ErrUnknown) {
				t.Errorf("got code %d, error %v; want the client to be authorized again", result.Outcome.Code, result.Err)
			}
		}
		MustPropose(t, c.follower, setValue("db", "c"), locktable.Granted)
		MustPropose(t, c.follower, setValue("other", "d"), locktable.Granted)
	})
}

// Clients whose permissions do not change are not disturbed.
func TestAccessChangesWhilePartsOverlap(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		addAccessToken(t, c.leader, "ann")
		var changes sync.WaitGroup
		changes.Go(func() {
			for i, n := range []*Node{c.leader, c.follower, c.third} {
				addAccessToken(t, n, fmt.Sprint("token", i))
			}
		})

		errs := c.keepSending(20*forwardRoundTrip, doNothing())()

		if known := len(c.follower.AccessTokens().All); len(errs) > 0 || known != 4 {
			t.Errorf("got the errors %v, and %d of 4 access tokens", errs, known)
		}
		changes.Wait()
	})
}

func TestWatchOfEndlessBatchStaysSmall(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		const sent, inFlight = 100, int(forwardRoundTrip/partInterval) + 1
		wait := c.keepSending(sent*partInterval, releaseValue("free"))
		defer wait()

		arrived := c.arrivals()
		if last := arrived[len(arrived)-1]; last.sequence != arrived[0].sequence {
			t.Fatalf("the batch has ended: %+v", arrived)
		}
		for position := range sent - inFlight {
			if _, isKept := c.followerWatch().Outcome(position); isKept {
				t.Fatalf("the watch has position %d of %d, which was finished long ago", position, sent)
			}
		}
	})
}

// Without a new watch, no later release could be answered from the log.
func TestBatchEndsWhenItsWatchHasMissedEntries(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		unlabelled, err := command.Encode(command.NewEntry(c.leader.Engine.Term()-1, 1, nil)) // it is void
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(partInterval, func() { c.leader.Raft().Apply(unlabelled, 0) })

		wait := c.keepSending(4*forwardRoundTrip, doNothing())
		defer wait()

		arrived := c.arrivals()
		if last := arrived[len(arrived)-1]; last.sequence == arrived[0].sequence || !c.followerWatch().Complete() {
			t.Errorf("the batch has gone on: %+v", arrived)
		}
	})
}

// The leader's responses stop, and its connection breaks later. All parts are then resent in one request.
func TestSilentLeaderGetsFewParts(t *testing.T) {
	large := command.FromPoll(&command.Poll{Keys: slices.Repeat([]string{Key("unused")}, 1000)}) // 34 KB
	for name, row := range map[string]struct {
		cmds []*command.Command // in each part
		want int                // parts
	}{
		"age":      {[]*command.Command{doNothing()}, int(2 * forwardRoundTrip / partInterval)},
		"commands": {slices.Repeat([]*command.Command{doNothing()}, 100), 6},
		"bytes":    {[]*command.Command{large}, 8},
	} {
		t.Run(name, func(t *testing.T) {
			withParts(t, func(t *testing.T, c *partsTrio) {
				broken := make(chan struct{})
				c.scriptThen(nil, func(context.Context, *command.PeerRequest, deliverFunc) (*command.PeerResponse, error) {
					<-broken
					return nil, errResponseLost
				})

				wait := c.keepSending(3*forwardRoundTrip, row.cmds...)
				time.Sleep(siteRoundTrip)

				if got := len(c.arrivals()); got != row.want {
					t.Errorf("%d parts are in flight, want %d", got, row.want)
				}
				c.script()
				close(broken)
				if errs := wait(); len(errs) > 0 {
					t.Errorf("%d commands have failed, the first with %v", len(errs), errs[0])
				}
			})
		})
	}
}

// The leader gets the parts, and sends heartbeats, but never responds.
func TestUnansweredPartsTimeOut(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		c.scriptThen(nil, func(ctx context.Context, _ *command.PeerRequest, _ deliverFunc) (*command.PeerResponse, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		start := time.Now()

		results := c.sendAsParts(setValue("db", "a"), releaseValue("db"))

		assertUnknown(t, results[0].Err)
		assertUnknown(t, results[1].Err)
		if took := time.Since(start); took > 6*time.Second {
			t.Errorf("the clients have waited for %v", took)
		}
		c.script()
		time.Sleep(time.Second) // until the stall has ended
		MustPropose(t, c.follower, setValue("db", "b"), locktable.Granted)
	})
}

// A finished request is recycled, so a stall would wake its next sender before that has a result.
func TestStallDetectorKeepsNoFinishedPart(t *testing.T) {
	for name, steps := range map[string][]ForwardInterceptor{
		"all parts succeed":       nil,
		"the last part is resent": {rejectCommand, passOn, rejectCommand},
	} {
		t.Run(name, func(t *testing.T) {
			withParts(t, func(t *testing.T, c *partsTrio) {
				c.script(steps...)
				var last <-chan Result
				for range 3 {
					last = startProposal(t, c.follower, doNothing())
					time.Sleep(partInterval)
				}

				var hasKept bool
				for len(last) == 0 {
					synctest.Sleep(time.Millisecond)
					hasKept = hasKept || c.follower.Replicator.StallDetectorHasFinishedRequest()
				}
				if hasKept {
					t.Error("the stall detector has kept a finished request")
				}
			})
		})
	}
}

// The batch was accepted just before the node lost its leadership. Nothing is left of it to forward.
func TestDistantFollowerRejectsWhatWasForwardedToIt(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		msg := &command.Forward{Sender: 7, Sequence: 1, Commands: []*command.Command{setValue("db", "a")}}

		resp := c.follower.Replicator.HandleForward(t.Context(), c.follower.Engine.Term()-1, msg)

		if outcomes := resp.GetForwarded().GetOutcomes(); len(outcomes) != 1 || outcomes[0].GetFailure() != command.WireOutcome_UNAVAILABLE {
			t.Errorf("got %v, want a rejection", resp)
		}
		MustPropose(t, c.follower, setValue("db", "b"), locktable.Granted)
		if arrived := c.arrivals(); len(arrived) != 1 {
			t.Errorf("got %+v, want only the follower's own command", arrived)
		}
	})
}

func TestShutdownFinishesPartsInFlight(t *testing.T) {
	withParts(t, func(t *testing.T, c *partsTrio) {
		closed := make(chan error, 1)
		time.AfterFunc(2*partInterval, func() { closed <- c.follower.Close() })

		results := c.sendAsParts(setValue("db", "a"), releaseValue("db"))

		assertCode(t, results[0], locktable.Granted)
		assertCode(t, results[1], locktable.Released)
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}
