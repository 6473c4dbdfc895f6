//go:build linux && clients

package protocols

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

// node is one of three that are a cluster. It keeps its data when it is killed.
type node struct {
	*server
	name, host string
	argv       []string
}

// startNodes starts three nodes with all their doors open, and returns when they can be used.
func startNodes(t *testing.T) []*node {
	t.Helper()
	var nodes []*node
	var members []string
	for i := range 3 {
		n := &node{name: fmt.Sprint("n", i+1), host: loopback(21 + i)}
		nodes, members = append(nodes, n), append(members, n.name+"="+n.host+":7334")
	}
	dir := t.TempDir()
	for _, n := range nodes {
		n.argv = []string{
			program, "serve", "--name", n.name, "--data-dir", filepath.Join(dir, n.name), "--cluster-listen", n.host + ":7334", "--cluster", strings.Join(members, ","),
			"--listen", addressOf(n.host, "seed"), "--terraform", "--redis-listen", addressOf(n.host, "Redis"), "--mysql-listen", addressOf(n.host, "MySQL"), "--max-ttl", "5s",
		}
		n.server = launch(t, n.argv...)
	}
	for _, n := range nodes {
		n.await(t, isReady(n.host))
	}
	return nodes
}

// leader returns the node that leads.
func (r *relay) leader() *node {
	r.Helper()
	reply, err := http.Get("http://" + addressOf(r.nodes[0].host, "seed") + "/v1/cluster")
	if err != nil {
		r.Fatal(err)
	}
	defer func() { _ = reply.Body.Close() }()
	var cluster struct{ Leader string }
	if err := json.NewDecoder(reply.Body).Decode(&cluster); err != nil {
		r.Fatal(err)
	}
	for _, n := range r.nodes {
		if n.name == cluster.Leader {
			return n
		}
	}
	r.Fatalf("%q leads", cluster.Leader)
	return nil
}
