package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/test/support/memnet"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// These tests run three whole servers through minutes of virtual time, which takes seconds. The short
// tests of the same rules are in the packages diagnostics and v1.

// jobCluster is three servers, and a daily job whose run has succeeded. The nodes' names are also
// their addresses.
type jobCluster struct {
	t       *testing.T
	network *nodetest.Network
	disks   *node.Simulation
	members map[string]*jobMember
}

type jobMember struct {
	node   *node.Node
	server *server.Server
	served chan error
}

var memberNames = []string{"n1", "n2", "n3"}

// withJobCluster runs test in virtual time.
func withJobCluster(t *testing.T, test func(cluster *jobCluster)) {
	prereq.RealTime(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := &jobCluster{t: t, network: nodetest.NewNetwork(), disks: nodetest.DirsInMemory(), members: map[string]*jobMember{}}
		for _, name := range memberNames {
			cluster.members[name] = &jobMember{}
		}
		cluster.start(memberNames...)
		defer cluster.stop(memberNames...)

		var claim struct{ Key string }
		cluster.request("n1", "POST", "/v1/tasks/job", `{"every":86400}`, &claim)
		cluster.request("n1", "POST", "/v1/tasks/job/complete", `{"key":"`+claim.Key+`"}`, new(any))
		test(cluster)
	})
}

// start starts servers at once, and waits until they are ready.
func (c *jobCluster) start(names ...string) {
	var starts sync.WaitGroup
	for _, name := range names {
		starts.Go(func() {
			if err := c.open(name); err != nil {
				c.t.Errorf("starting %s: %v", name, err)
			}
		})
	}
	starts.Wait()
}

// open takes the steps of "doubledutch serve", in the same order.
func (c *jobCluster) open(name string) (err error) {
	member := c.members[name]
	logger := slog.New(slog.DiscardHandler)
	metrics := server.NewMetrics()
	member.node = node.New(node.Config{
		Dir:        name,
		Simulation: c.disks,
		Logger:     logger,
		Observer:   metrics,
		Cluster: &node.Cluster{
			Name:    name,
			Members: map[string]string{"n1": "n1", "n2": "n2", "n3": "n3"},
			Listen:  c.network.Listen(name),
		},
	})

	config := server.Config{
		Backend:         member.node,
		Peers:           member.node,
		Logger:          logger,
		Listen:          "127.0.0.1:0",
		ListenFunc:      new(memnet.Network).Listen,
		APIKey:          servertest.CanaryAPIKey,
		Metrics:         metrics,
		MetricsPrefixes: []string{"outbox"},
	}
	if member.server, err = server.New(config); err != nil {
		return err
	}

	if err := member.node.Open(c.t.Context(), func(*locktable.AccessTokens) error { return member.server.Listen() }); err != nil {
		return err
	}
	member.served = make(chan error, 1)
	go func() { member.served <- member.server.Serve() }()
	return nil
}

func (c *jobCluster) stop(names ...string) {
	synctest.Wait() // a server that has just started must be serving
	for _, name := range names {
		member := c.members[name]
		if err := errors.Join(member.server.Shutdown(context.Background()), <-member.served, member.node.Close()); err != nil {
			c.t.Errorf("stopping %s: %v", name, err)
		}
	}
}

func (c *jobCluster) restart(names ...string) {
	c.stop(names...)
	c.start(names...)
}

// send sends a request to a node, expects status 200, and returns the body. The headers are pairs of
// name and value, and may replace the API key.
func (c *jobCluster) send(name, method, path, body string, headers ...string) string {
	c.t.Helper()
	request := httptest.NewRequestWithContext(c.t.Context(), method, "http://localhost"+path, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	for header := range slices.Chunk(slices.Concat(asAdmin, headers), 2) {
		request.Header.Set(header[0], header[1])
	}
	response := httptest.NewRecorder()
	c.members[name].server.ServeHTTP(response, request)

	if response.Code != http.StatusOK {
		c.t.Fatalf("%s %s at %s: got %d %s", method, path, name, response.Code, response.Body)
	}
	return response.Body.String()
}

func (c *jobCluster) request(name, method, path, body string, into any) {
	c.t.Helper()
	if err := json.Unmarshal([]byte(c.send(name, method, path, body)), into); err != nil {
		c.t.Fatal(err)
	}
}

// loop lets a replica ask a node about the job for 20 seconds.
func (c *jobCluster) loop(name, owner string) {
	c.t.Helper()
	for range 5 {
		c.request(name, "POST", "/v1/tasks/job/due", `{"every":86400,"owner":"`+owner+`"}`, new(any))
		time.Sleep(4 * time.Second)
	}
}

// want checks what the given nodes say about the job: the owners of its replicas, "empty", "unknown",
// or the kind of its finding.
func (c *jobCluster) want(want string, names ...string) {
	c.t.Helper()
	for _, name := range names {
		if got := c.describeJob(name); got != want {
			c.t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func (c *jobCluster) describeJob(name string) string {
	var job struct {
		Replicas  []struct{ Owner string }
		Attention []struct{ Kind string }
	}
	c.request(name, "GET", "/v1/tasks/job", "", &job)

	switch {
	case len(job.Attention) > 0:
		return job.Attention[0].Kind
	case job.Replicas == nil:
		return "unknown"
	case len(job.Replicas) == 0:
		return "empty"
	}

	var owners []string
	for _, replica := range job.Replicas {
		owners = append(owners, replica.Owner)
	}
	return strings.Join(owners, " ")
}

// awaitNotice lets a replica come and go, and waits until the job has the notice.
func (c *jobCluster) awaitNotice() {
	c.t.Helper()
	c.loop("n1", "web")
	time.Sleep(5*time.Minute + 45*time.Second)
	c.want("task_no_replica", memberNames...)
}

func TestNodesShareReplicasWithoutALogEntry(t *testing.T) {
	withJobCluster(t, func(cluster *jobCluster) {
		time.Sleep(time.Minute) // for the entries of a new cluster
		before := cluster.members["n1"].node.ClusterStats().LastIndex

		cluster.loop("n1", "shop")
		cluster.loop("n2", "billing")
		cluster.want("billing shop", memberNames...)
		cluster.awaitNotice()

		if after := cluster.members["n1"].node.ClusterStats().LastIndex; after != before {
			t.Errorf("the log has grown from %d to %d entries", before, after)
		}
	})
}

func TestRollingRestartKeepsTheNotice(t *testing.T) {
	for name, pause := range map[string]time.Duration{"slow": 15 * time.Second, "within one round": 0} {
		t.Run(name, func(t *testing.T) {
			withJobCluster(t, func(cluster *jobCluster) {
				cluster.awaitNotice()
				for _, name := range memberNames {
					cluster.restart(name)
					time.Sleep(pause)
				}

				time.Sleep(10 * time.Second)
				cluster.want("task_no_replica", memberNames...)
			})
		})
	}
}

func TestJobIsUnknownAfterARestartOfAllNodes(t *testing.T) {
	withJobCluster(t, func(cluster *jobCluster) {
		cluster.awaitNotice()
		cluster.restart(memberNames...)

		time.Sleep(10 * time.Second)
		cluster.want("unknown", memberNames...)
	})
}

func TestPartitionedNodeBringsNoReplicaBack(t *testing.T) {
	withJobCluster(t, func(cluster *jobCluster) {
		cluster.loop("n3", "v1")
		cluster.network.Isolate("n3", true)
		time.Sleep(10 * time.Second)
		cluster.loop("n1", "v2")
		time.Sleep(6 * time.Minute)

		cluster.network.Isolate("n3", false)
		for range 12 {
			time.Sleep(5 * time.Second)
			cluster.want("task_no_replica", "n1", "n2")
		}
	})
}

func TestOutageDoesNotCountTowardsTheNotice(t *testing.T) {
	withJobCluster(t, func(cluster *jobCluster) {
		cluster.loop("n1", "web")
		time.Sleep(time.Minute)

		cluster.network.Isolate("n2", true)
		cluster.network.Isolate("n3", true)
		time.Sleep(6 * time.Minute)
		cluster.network.Isolate("n2", false)
		cluster.network.Isolate("n3", false)

		time.Sleep(30 * time.Second)
		cluster.want("empty", memberNames...)
	})
}
