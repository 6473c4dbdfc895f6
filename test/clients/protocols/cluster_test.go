//go:build linux && clients

package protocols

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// node is a member of a three-node cluster. Its data survives a kill.
type node struct {
	*server
	name, host string
	argv       []string
}

// startNodes starts a durable cluster with all protocols, and waits until it is ready.
func startNodes(t *testing.T, flags ...string) []*node {
	t.Helper()
	return startNodesApart(t, 0, flags...)
}

// startNodesApart is startNodes with a delay in each direction between the nodes.
func startNodesApart(t *testing.T, delay time.Duration, flags ...string) []*node {
	t.Helper()
	nodes := launchNodes(t, delay, flags...)
	for _, n := range nodes {
		n.await(t, isReady(n.host))
	}
	return nodes
}

// launchNodes is startNodesApart without the wait.
func launchNodes(t *testing.T, delay time.Duration, flags ...string) []*node {
	t.Helper()
	var nodes []*node
	var members []string
	for i := range 3 {
		n := &node{name: fmt.Sprint("n", i+1), host: loopback(21 + i)}
		nodes, members = append(nodes, n), append(members, n.name+"="+n.host+":7334")
	}
	dir := t.TempDir()
	for _, n := range nodes {
		listen := n.host + ":7334"
		if delay > 0 {
			listen = n.host + ":7335"
			relayWithDelay(t, n.host+":7334", listen, delay)
		}
		n.argv = []string{
			program, "serve", "--name", n.name, "--data-dir", filepath.Join(dir, n.name), "--cluster-listen", listen, "--cluster", strings.Join(members, ","),
			"--listen", addressOf(n.host, "HTTP"), "--terraform", "--redis-listen", addressOf(n.host, "Redis"), "--mysql-listen", addressOf(n.host, "MySQL"),
		}
		n.argv = append(n.argv, flags...)
		n.server = launch(t, n.argv...)
	}
	return nodes
}

// startFollower starts a cluster and returns the host of a follower.
func startFollower(t *testing.T) string {
	t.Helper()
	return followerOf(t, startNodes(t))
}

// followerOf returns the host of a follower.
func followerOf(t *testing.T, nodes []*node) string {
	t.Helper()
	return nodes[(slices.Index(nodes, leaderOf(t, nodes))+1)%len(nodes)].host
}

// leaderOf returns the cluster's leader.
func leaderOf(t *testing.T, nodes []*node) *node {
	t.Helper()
	reply, err := http.Get("http://" + addressOf(nodes[0].host, "HTTP") + "/v1/cluster")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = reply.Body.Close() }()
	var cluster struct{ Leader string }
	if err := json.NewDecoder(reply.Body).Decode(&cluster); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		if n.name == cluster.Leader {
			return n
		}
	}
	t.Fatalf("unknown leader %q", cluster.Leader)
	return nil
}
