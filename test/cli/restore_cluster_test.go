package cli_test

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// member is a local cluster node.
type member struct{ name, addr, dir string }

func threeMembers(t *testing.T) []member {
	t.Helper()
	at := harness.FreeAddresses(3)
	var out []member
	for i, name := range []string{"n1", "n2", "n3"} {
		out = append(out, member{name, at[i], filepath.Join(t.TempDir(), name)})
	}
	return out
}

// program returns the command that starts the member.
func (m member) program(t *testing.T, args ...string) *program {
	t.Helper()
	return doubledutch(t, append([]string{"--data-dir", m.dir, "--name", m.name, "--cluster-listen", m.addr}, args...)...)
}

// startCluster bootstraps a cluster.
func startCluster(t *testing.T, members []member) []*server {
	t.Helper()
	list := make([]string, 0, len(members))
	for _, m := range members {
		list = append(list, m.name+"="+m.addr)
	}
	nodes := make([]*server, len(members))
	var group sync.WaitGroup
	for i, m := range members {
		p := m.program(t, "--cluster", strings.Join(list, ","))
		group.Go(func() { nodes[i] = startServer(t, p) })
	}
	group.Wait()
	if t.Failed() || slices.Contains(nodes, nil) {
		t.FailNow()
	}
	return nodes
}

func kill(t *testing.T, nodes []*server) {
	t.Helper()
	for _, n := range nodes {
		_ = n.stop(syscall.SIGKILL)
	}
}

// A cluster is lost, and a new one is restored from its backup at the same addresses. A node of the
// old cluster that restarts is rejected, and does not disturb the new one.
func TestClusterFromABackup(t *testing.T) {
	t.Parallel()
	old := threeMembers(t)
	nodes := startCluster(t, old)
	held := nodes[1].acquire("db", testKey("a"), `,"ttl":3600`)
	file, report := nodes[2].backUp()
	if report.Node != "n3" || report.Holds != 1 {
		t.Errorf("%+v", report)
	}
	lost := nodes[0].acquire("lost", testKey("b"), `,"ttl":3600`)
	kill(t, nodes)

	first := old[0]
	first.dir = restored(t, file, "--name", "n1")
	n1 := startServer(t, first.program(t))
	oldNode := old[2].program(t, "--listen", "127.0.0.1:0")
	oldNode.args = append([]string{"serve"}, oldNode.args...)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := oldNode.command(ctx)
	var log harness.Output
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "a node reports the different cluster", func() bool { return strings.Contains(n1.log.String()+log.String(), "belongs to a different cluster") })
	token := n1.acquire("lost", testKey("c"), `,"ttl":3600`)
	if token <= lost {
		t.Errorf("got fencing token %d, want one above %d", token, lost)
	}
	cancel()
	_ = cmd.Wait()

	members := []*server{n1}
	for _, m := range old[1:] {
		m.dir = filepath.Join(t.TempDir(), "new")
		members = append(members, startServer(t, m.program(t, "--join", first.addr)))
	}
	for _, n := range members {
		if got := n.acquire("db", testKey("a"), `,"ttl":3600`); got != held {
			t.Errorf("got fencing token %d, want %d", got, held)
		}
	}
	harness.Eventually(t, "all nodes are voters", func() bool { // all are voters, so n1 can stop
		out := n1.client("cluster", "status").run().out
		return strings.Count(out, "voter")+strings.Count(out, "leader  ") == 3 && !strings.Contains(out, "joining")
	})
	_ = n1.stop(syscall.SIGTERM)
	members[1].client("release", "lost", testKey("c")).check(exitcode.OK, "released")
	// A restore does not overwrite an old node's directory.
	m := old[1]
	m.addr = harness.FreeAddresses(1)[0]
	doubledutch(t, "restore", file, "--data-dir", m.dir).check(exitcode.Failure, "holds data already")
}

// After a permanent loss of quorum, a survivor's data directory is enough for a new cluster.
func TestClusterFromASurvivor(t *testing.T) {
	t.Parallel()
	old := threeMembers(t)
	nodes := startCluster(t, old)
	for i := range 20 {
		nodes[i%3].acquire(fmt.Sprint("lock", i), testKey(fmt.Sprintf("%02d", i)), `,"ttl":3600`)
	}
	kill(t, nodes)
	// The highest term and index identify a node that has every acknowledged write.
	var best backupReport
	files := t.TempDir()
	for _, m := range old {
		file := filepath.Join(files, m.name)
		out := doubledutch(t, "backup", file, "--data-dir", m.dir, "--json").check(exitcode.OK, `"term"`).out
		var report backupReport
		if err := json.Unmarshal([]byte(out), &report); err != nil || report.Node != m.name || report.Term == 0 {
			t.Fatalf("%v, %+v", err, report)
		}
		if report.Term > best.Term || report.Term == best.Term && report.Index > best.Index {
			best = report
		}
	}
	n := startServer(t, doubledutch(t, "--data-dir", restored(t, best.File)))
	for i := range 20 {
		n.client("release", fmt.Sprint("lock", i), testKey(fmt.Sprintf("%02d", i))).check(exitcode.OK, "released")
	}
}
