package clienttest

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

const (
	// afterInterval is longer than the interval between two searches for the leader, with its jitter.
	afterInterval = 13 * time.Second
	// electionTimeout is the earliest that followers give up on a silent leader.
	electionTimeout = 400 * time.Millisecond
)

type roundTripFunc func(*http.Request) (*http.Response, error)

// tap is a client whose requests are recorded, and can be intercepted by node.
type tap struct {
	*client.Client
	t       *testing.T
	cluster *ddtest.Server

	mu        sync.Mutex // guards the fields below
	sent      []*http.Request
	intercept map[int]roundTripFunc
}

func startCluster(t *testing.T) *ddtest.Server {
	t.Helper()
	return ddtest.Start(t, ddtest.InMemory(), ddtest.Nodes(3))
}

// dialTap returns a client of the given nodes that has already made one acquire and release.
func dialTap(t *testing.T, s *ddtest.Server, nodes ...int) *tap {
	t.Helper()
	c := newTap(t, s, nodes...)
	c.cycle()
	return c
}

func newTap(t *testing.T, s *ddtest.Server, nodes ...int) *tap {
	t.Helper()
	c := &tap{t: t, cluster: s, intercept: map[int]roundTripFunc{}}
	var urls []string
	for _, node := range nodes {
		urls = append(urls, s.Endpoints()[node])
	}
	c.Client = must[*client.Client](t)(client.New(urls, client.WithHTTPClient(&http.Client{Transport: c})))
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// dialThroughFollower returns a client of all nodes whose current endpoint is a follower.
func dialThroughFollower(t *testing.T, s *ddtest.Server) (c *tap, follower int) {
	t.Helper()
	for { // a client starts at a random endpoint
		c = dialTap(t, s, 0, 1, 2)
		if follower = c.read(); follower != s.Leader() {
			return c, follower
		}
	}
}

func (c *tap) RoundTrip(r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	c.sent = append(c.sent, r)
	send := c.intercept[c.nodeOf(r)]
	c.mu.Unlock()
	if send == nil {
		send = c.cluster.HTTPClient().Transport.RoundTrip
	}
	return send(r)
}

func (c *tap) nodeOf(r *http.Request) int {
	return slices.Index(c.cluster.Endpoints(), "http://"+r.URL.Host)
}

func (c *tap) set(node int, send roundTripFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.intercept[node] = send
}

// record returns the nodes that receive matching requests because of work.
func (c *tap) record(match ddtest.Match, work func()) (nodes []int) {
	c.mu.Lock()
	before := len(c.sent)
	c.mu.Unlock()
	work()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.sent[before:] {
		if match(r) {
			nodes = append(nodes, c.nodeOf(r))
		}
	}
	return nodes
}

func isWrite(r *http.Request) bool  { return r.Method != http.MethodGet }
func isSearch(r *http.Request) bool { return r.URL.Path == "/v1/cluster/id" }

func (c *tap) cycle() {
	c.t.Helper()
	unlock(c.t, must[*client.Lease](c.t)(c.Lock(within(c.t), "a")))
	synctest.Wait()
}

// read returns the node that serves a stale read.
func (c *tap) read() int {
	c.t.Helper()
	return c.record(ddtest.Any, func() {
		must[[]byte](c.t)(c.Call(within(c.t), client.Request{Path: "/v1/locks/a?consistency=stale"}))
	})[0]
}

// wantWrites checks which nodes receive the requests of an acquire and a release.
func (c *tap) wantWrites(nodes ...int) {
	c.t.Helper()
	if got := c.record(isWrite, c.cycle); !slices.Equal(got, nodes) {
		c.t.Errorf("the writes went to the nodes %v, want %v", got, nodes)
	}
}

func silence(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func respond(status int, body string) roundTripFunc {
	return func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}, nil
	}
}

func TestWritesFollowTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t)
		c, follower := dialThroughFollower(t, s)
		c.wantWrites(s.Leader(), s.Leader())
		streams := c.record(ddtest.Any, func() {
			for _, err := range c.Watch(within(t)) {
				if err != nil {
					t.Error(err)
				}
				break
			}
		})
		if !slices.Equal(streams, []int{follower}) {
			t.Errorf("the event stream went to the nodes %v, want %d", streams, follower)
		}

		time.Sleep(afterInterval)
		if searches := c.record(isSearch, c.cycle); len(searches) > 0 {
			t.Errorf("a client of the leader asked the nodes %v who leads", searches)
		}
		s.HandOver()
		c.cycle()
		c.wantWrites(s.Leader(), s.Leader())
		if got := c.read(); got != follower {
			t.Errorf("stale reads have moved from node %d to node %d", follower, got)
		}
	})
}

// A search costs handshakes, which a cluster cannot spare when all its clients reconnect.
func TestOnlyBusyClientSearchesForTheLeader(t *testing.T) {
	for _, test := range []struct {
		name       string
		leases     int
		waiters    int
		wantSearch bool
	}{
		{name: "one lease", leases: 1},
		{name: "many leases", leases: 200},
		{name: "a waiter", waiters: 1},
		{name: "many waiters", waiters: 20, wantSearch: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startCluster(t)
				// Without the leader's address, every response is a follower's.
				c := dialTap(t, s, (s.Leader()+1)%3, (s.Leader()+2)%3)
				for i := range test.leases {
					must[*client.Lease](t)(c.Lock(within(t), strconv.Itoa(i)))
				}
				must[*client.Lease](t)(newTap(t, s, s.Leader()).Lock(within(t), "held"))
				for range test.waiters {
					go func() { _, _ = c.Lock(t.Context(), "held") }()
				}
				time.Sleep(afterInterval)

				searches := c.record(isSearch, func() { time.Sleep(2 * afterInterval) })
				if got := len(searches) > 0; got != test.wantSearch {
					t.Errorf("searched for the leader: %v, want %v", got, test.wantSearch)
				}
			})
		})
	}
}

// A waiter returns to its own endpoint after a short poll, and keeps its queue position.
func TestLongWaitsLeaveTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t)
		c, follower := dialThroughFollower(t, s)
		other := dial(t, s)
		held := must[*client.Lease](t)(other.Lock(within(t), "a"))
		var waiters sync.WaitGroup
		var order []*client.Client
		wait := func(c *client.Client) {
			waiters.Go(func() {
				l, err := c.Lock(within(t), "a")
				if err != nil {
					t.Error(err)
					return
				}
				order = append(order, c)
				unlock(t, l)
			})
			time.Sleep(100 * time.Millisecond)
		}
		polls := c.record(ddtest.Acquire, func() {
			wait(c.Client)
			wait(other)
			time.Sleep(2 * time.Second)
		})
		if want := []int{s.Leader(), follower, follower}; !slices.Equal(polls, want) {
			t.Errorf("the polls went to the nodes %v, want %v", polls, want)
		}
		unlock(t, held)
		if waiters.Wait(); !slices.Equal(order, []*client.Client{c.Client, other}) {
			t.Error("the waiter lost its queue position")
		}
		c.wantWrites(s.Leader(), s.Leader())
	})
}

func TestSearchesAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t)
		first, second := (s.Leader()+1)%3, (s.Leader()+2)%3
		two, one := dialTap(t, s, first, second), newTap(t, s, first)
		work := func(c *tap) func() {
			return func() {
				for range 14 {
					time.Sleep(2 * time.Second)
					c.cycle()
				}
			}
		}
		if got := two.record(isSearch, work(two)); len(got) != 2 || slices.Contains(got, two.read()) {
			t.Errorf("a client of two followers asked the nodes %v within 28 s, want the other one twice", got)
		}
		if got := one.record(isSearch, one.cycle); len(got) > 0 {
			t.Errorf("a client of one address asked the nodes %v", got)
		}
	})
}

func TestFailureEndsThePreference(t *testing.T) {
	for name, fail := range map[string]roundTripFunc{
		"broken connection": func(*http.Request) (*http.Response, error) { return nil, errors.New("connection reset") },
		"silence":           silence,
		"overload":          respond(503, `{"code":"overloaded"}`),
		"proxy":             respond(502, "Bad Gateway"),
		"connection limit":  respond(503, "The server has too many connections. Retry later, or raise --max-connections."),
		"per-IP limit":      respond(429, "Too many connections from your IP address. Reuse connections, or raise --max-connections-per-ip."),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startCluster(t)
				c, follower := dialThroughFollower(t, s)
				leader := s.Leader()
				time.Sleep(afterInterval) // so that only the failure holds back a search
				c.set(leader, fail)
				c.wantWrites(leader, follower, follower)
				c.set(leader, nil)
				time.Sleep(9 * time.Second)
				c.cycle()
				c.wantWrites(follower, follower)
				time.Sleep(afterInterval - 9*time.Second)
				c.cycle()
				c.wantWrites(leader, leader)
			})
		})
	}
}

// A slow request is no failure while the leader responds to others.
func TestBusyLeaderKeepsThePreference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t)
		c, _ := dialThroughFollower(t, s)
		slow := ddtest.Acquire.Of("slow")
		s.Next(slow).Delay(5 * electionTimeout)
		got := c.record(slow, func() {
			var others sync.WaitGroup
			defer others.Wait()
			others.Go(func() {
				for range 10 {
					time.Sleep(electionTimeout / 2)
					c.cycle()
				}
			})
			must[*client.Lease](t)(c.Lock(within(t), "slow"))
		})
		if !slices.Equal(got, []int{s.Leader()}) {
			t.Errorf("the acquire went to the nodes %v, want only the leader %d", got, s.Leader())
		}
	})
}

func TestOnlyARejectedCredentialEndsThePreference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t)
		c, follower := dialThroughFollower(t, s)
		must[*client.Lease](t)(c.Lock(within(t), "held"))
		_, err := c.TryLock(within(t), "held")
		wantErr(t, err, client.ErrHeld)
		c.wantWrites(s.Leader(), s.Leader())

		c.set(s.Leader(), respond(401, `{"code":"unauthorized"}`))
		_, err = c.TryLock(within(t), "b")
		wantErr(t, err, client.ErrRefused)
		c.wantWrites(follower, follower)
	})
}

func TestLeaderOfAnotherClusterIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startCluster(t)
		c := dialTap(t, s, (s.Leader()+1)%3, (s.Leader()+2)%3)
		follower := c.read()
		c.set(3-s.Leader()-follower, respond(200, `{"cluster_id":"other","leader":true}`))
		got := c.record(ddtest.Renew, func() {
			must[*client.Lease](t)(c.Lock(within(t), "a", client.TTL(24*time.Second)))
			time.Sleep(afterInterval)
			if searches := c.record(isSearch, func() { _, _ = c.TryLock(within(t), "a") }); len(searches) == 0 {
				t.Error("the try-lock has started no search")
			}
			time.Sleep(25*time.Second - afterInterval)
		})
		if !slices.Equal(got, []int{follower, follower, follower}) {
			t.Errorf("the renewals went to the nodes %v, want %d three times", got, follower)
		}
	})
}

// A client that prefers the leader gets its lock as soon as a client of a follower does.
func TestFailoverIsNoSlower(t *testing.T) {
	for name, hangs := range map[string]bool{"crash": false, "hang": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startCluster(t)
				c, follower := dialThroughFollower(t, s)
				plain := dialTap(t, s, follower)
				if hangs {
					c.set(s.Leader(), silence)
				}
				s.Kill(s.Leader())
				start := time.Now()
				var took [2]time.Duration
				var both sync.WaitGroup
				for i, c := range []*tap{c, plain} {
					both.Go(func() {
						if _, err := c.Lock(within(t), []string{"a", "b"}[i]); err != nil {
							t.Error(err)
						}
						took[i] = time.Since(start)
					})
				}
				const batching = 10 * time.Millisecond
				if both.Wait(); took[0] > max(took[1], electionTimeout)+batching {
					t.Errorf("the acquire took %v, but only %v at a follower", took[0], took[1])
				}
			})
		})
	}
}
