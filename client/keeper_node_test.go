package client

import (
	"io"
	"net/http"
	"runtime"
	"slices"
	"testing"
	"time"
)

func hostsOf(requests []sentRenewals) (hosts []string) {
	for _, req := range requests {
		hosts = append(hosts, req.host)
	}
	return hosts
}

// moveApplication makes the application's requests leave host a for host c.
func moveApplication(c *Client) {
	c.balancer.noteTimeout(c.balancer.endpoints[0])
	c.balancer.leader.Store(c.balancer.endpoints[2])
}

func TestKeeperStaysWhereItHasRenewed(t *testing.T) {
	for name, test := range map[string]struct {
		atA  fault
		want []string
	}{
		"a healthy node":   {fault{}, []string{"a", "a"}},
		"a distant node":   {fault{latency: 2 * leaderTimeout}, []string{"a", "a"}},
		"a dead node":      {fault{refused: true}, []string{"a", "b", "b"}},
		"a hung node":      {fault{blackHole: true}, []string{"a", "b", "b"}},
		"a very slow node": {fault{responseLatency: 4 * time.Second}, []string{"a", "b", "b"}},
		"an old node":      {fault{response: new(problemResponse(404, "not_found"))}, []string{"a", "b", "b"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c := b.client()
				b.lock(c, "x", TTL(30*time.Second))
				time.Sleep(11 * time.Second)
				moveApplication(c)

				sent := b.recordRenewals(func(req sentRenewals) fault {
					if req.host == "a" {
						return test.atA
					}
					return fault{}
				})
				time.Sleep(24 * time.Second)
				if got := hostsOf(sent()); !slices.Equal(got, test.want) {
					t.Errorf("the renewals went to %v, want %v", got, test.want)
				}
			})
		})
	}
}

func TestIdleKeeperStartsAtTheApplicationsNode(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		sent := b.recordRenewals(always(fault{}))
		b.lock(c, "x", TTL(3*time.Minute))
		time.Sleep(11 * time.Second)
		moveApplication(c)

		time.Sleep(time.Minute)
		if got, want := hostsOf(sent()), []string{"a", "c"}; !slices.Equal(got, want) {
			t.Errorf("the renewals went to %v, want %v", got, want)
		}
	})
}

// This is the example in keeper_node.go: the first request has the only connection that works.
func TestKeeperStaysAtANodeThatHasRenewedMeanwhile(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		b.lock(c, "x", TTL(24*time.Second)) // due after 7.2 to 8 s
		b.lock(c, "broken", TTL(24*time.Second))
		b.server.breakHold("broken")
		time.Sleep(3 * time.Second)
		b.lock(c, "y", TTL(21*time.Second)) // due after 9.3 to 10 s, and overdue 3 s later
		sent := b.recordRenewals(func(req sentRenewals) fault {
			if req.number == 0 {
				return fault{responseLatency: 2900 * time.Millisecond}
			}
			return fault{blackHole: req.number == 1}
		})

		time.Sleep(10500 * time.Millisecond)
		if got, want := hostsOf(sent()), []string{"a", "a", "a"}; !slices.Equal(got, want) {
			t.Fatalf("the renewals went to %v, want %v", got, want)
		}
		if got := gapsBetween(sent())[1]; got != 3000 { // the progress of another round does not count
			t.Errorf("y was sent again after %d ms, want 3000", got)
		}
	})
}

func TestKeeperLeavesASilentNodeAfterTheShortestPatienceInTheRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		b.lock(c, "long", TTL(30*time.Second))
		time.Sleep(7900 * time.Millisecond)
		b.lock(c, "short", TTL(3*time.Second)) // due after 0.9 to 1 s, and overdue 0.5 s later
		sent := b.recordRenewals(func(req sentRenewals) fault { return fault{blackHole: req.host == "a"} })

		time.Sleep(1600 * time.Millisecond)
		if got, want := hostsOf(sent()), []string{"a", "b"}; !slices.Equal(got, want) || len(sent()[0].locks) != 2 {
			t.Errorf("got the requests %+v, want both leases at a, and then one request at b", sent())
		}
	})
}

func TestWhichFailuresCloseTheKeepersConnection(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("this system has no connection pool")
	}
	ofKeeper := func(why error) func(*Client, *attempt) {
		return func(c *Client, sent *attempt) { c.keeper.fail(&renewRequest{attempt: sent}, why) }
	}
	ofAcquire := func(got attemptResult) func(*Client, *attempt) {
		return func(c *Client, sent *attempt) {
			got.attempt = sent
			c.newCall(&request{method: http.MethodPost, path: "/x"}, nil).receive(got)
		}
	}
	unauthorized := &Problem{Status: 401, Code: "unauthorized"}

	for name, test := range map[string]struct {
		fail   func(*Client, *attempt)
		closes bool
	}{
		"the broken connection of an acquire": {ofAcquire(attemptResult{err: io.EOF}), false},
		"a 401 for an acquire":                {ofAcquire(attemptResult{problem: unauthorized}), true},
		"a timeout":                           {ofKeeper(errTimeout), true},
		"a broken connection":                 {ofKeeper(io.EOF), true},
		"a 401":                               {ofKeeper(unauthorized), true},
		"an old server":                       {ofKeeper(&Problem{Status: 404, Code: "not_found"}), true},
		"an overloaded server":                {ofKeeper(&Problem{Status: 429, Code: "overloaded"}), false},
		"a failure to connect":                {ofKeeper(explainNoResponse("a", errRefused)), false},
	} {
		t.Run(name, func(t *testing.T) {
			server, connections := countingServer(t, func(http.ResponseWriter, *http.Request) {})
			c := clientFor(t, nil, server)
			useConnection := func() *attempt {
				req := new(request{method: http.MethodPost, path: renewPath}).outgoing("")
				req.ForKeeper = true
				sent := c.newAttempt(c.balancer.endpoints[0])
				c.sendAttempt(t.Context(), &req, sent)
				return sent
			}

			test.fail(c, useConnection())
			useConnection()

			if closed := connections.Load() > 1; closed != test.closes {
				t.Errorf("the connection was closed: %v, want %v", closed, test.closes)
			}
		})
	}
}
