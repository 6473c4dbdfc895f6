package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

func TestClusterFlagErrorIsAUsageError(t *testing.T) {
	doubledutch(t, "serve", "--join", "host1:7334").check(exitcode.Usage, "--join needs --cluster-listen")
}

// The image sets --insecure, which must not let unauthenticated nodes join.
func TestClusterNeedsTLSBeyondLoopback(t *testing.T) {
	for name, flags := range map[string]string{
		"to listen":    "--cluster-listen 0.0.0.0:0 --cluster-advertise 127.0.0.1:7334",
		"to join":      "--cluster-listen 127.0.0.1:0 --join 192.0.2.1:7334",
		"to bootstrap": "--cluster-listen 127.0.0.1:0 --cluster n1=127.0.0.1:7334,n2=192.0.2.1:7334",
		"to advertise": "--cluster-listen 127.0.0.1:0 --cluster-advertise 192.0.2.1:7334",
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			args := append([]string{"serve", "--insecure", "--name", "n1", "--data-dir", dir, "--listen", "127.0.0.1:0"}, strings.Fields(flags)...)

			doubledutch(t, append(args, "--check")...).check(exitcode.Usage, "set --cluster-cert")
			if t.Failed() {
				return // the real start might dial
			}
			doubledutch(t, args...).check(exitcode.Usage, "set --cluster-cert")
			wantAbsent(t, dir)
		})
	}
}

const aCluster = `{"cluster_id":"c1","name":"n1","leader":"n2","volatile":true,"applied_index":9,"level":1,"members":[` +
	`{"name":"n1","address":"host1:7334","voter":true,"leader":false,"reachable":true,"applied_index":7,"last_contact":0.004,"disk_full":false,"version":"1.3.0","knows_level":2},` +
	`{"name":"n2","address":"host2:7334","voter":true,"leader":true,"reachable":true,"applied_index":9,"last_contact":0,"disk_full":true,"version":"1.2.0","knows_level":1},` +
	`{"name":"n3","address":"host3:7334","voter":false,"leader":false,"reachable":false}]}`

func TestClusterStatus(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, jsonType, aCluster))
	out := doubledutch(t, "cluster", "status", "--server", url).check(exitcode.OK, "cluster c1, leader n2, cluster version 1 (reported by n1)").out
	if r := <-requests; r.method != "GET" || r.uri != "/v1/cluster" {
		t.Errorf("unexpected request %s %s", r.method, r.uri)
	}
	for _, want := range []string{
		"n1 host1:7334 voter ok 7 4ms 1.3.0", "n2 host2:7334 leader disk full 9 0ms 1.2.0", "n3 host3:7334 joining unreachable - - -",
		"cluster version 2 takes effect when these nodes have been upgraded: n2, n3", "in memory only",
	} {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("%q is not in\n%s", want, out)
		}
	}
	r := doubledutch(t, "cluster", "status", "--json", "--server", url).check(exitcode.OK, "")
	if !equalJSON(t, json.RawMessage(r.out), json.RawMessage(aCluster)) {
		t.Errorf("printed %s", r.out)
	}
}

func TestClusterStatusShowsStalledMember(t *testing.T) {
	const members = `{"cluster_id":"c","name":"n1","leader":"n1","members":[` +
		`{"name":"n1","address":"h:1","voter":true,"leader":true,"reachable":true,"problem":"the leader cannot commit"}]}`
	url, _ := fakeServer(t, respondWith(200, jsonType, members))
	out := doubledutch(t, "cluster", "status", "--server", url).check(exitcode.OK, "n1 is stalled (the leader cannot commit)").out
	if !strings.Contains(strings.Join(strings.Fields(out), " "), "n1 h:1 leader stalled") {
		t.Errorf("the table does not show the state:\n%s", out)
	}
	doubledutch(t, "cluster", "status", "--check", "--server", url).check(exitcode.Unavailable, "not healthy: n1 is stalled")
}

// A rolling restart must not stop the next node until a new member is a voter.
func TestClusterWaitsForVotes(t *testing.T) {
	t.Parallel()
	const members = `{"cluster_id":"c","name":"n1","members":[{"name":"n1","voter":true,"reachable":true},{"name":"n2","voter":%v,"reachable":true}]}`
	var votes atomic.Bool
	url, requests := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		respondWith(200, jsonType, fmt.Sprintf(members, votes.Swap(true)))(w, r)
	})
	doubledutch(t, "cluster", "wait", "--server", url).check(exitcode.OK, "all members are up to date")
	if len(requests) != 2 {
		t.Errorf("got %d requests, want 2", len(requests))
	}
	url, _ = fakeServer(t, respondWith(200, jsonType, fmt.Sprintf(members, false)))
	doubledutch(t, "cluster", "wait", "--server", url).checkAtTimeout("--within", exitcode.Unavailable, "n2 is not a voter yet")
}

func TestClusterChanges(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, jsonType, `{"added":true,"removed":true,"transferred":true}`))
	for args, want := range map[string]struct{ method, uri, body, report string }{
		"remove n3":   {"DELETE", "/v1/cluster/members/n3", "", "n3 is no longer a member"},
		"add n4 h4:1": {"POST", "/v1/cluster/members", `{"add":"n4","address":"h4:1"}`, "n4 is a member"},
		"promote n3":  {"POST", "/v1/cluster/members", `{"promote":"n3"}`, "n3 is a voter"},
		"transfer":    {"POST", "/v1/cluster/transfer", `{}`, "leadership was transferred"},
		"transfer n2": {"POST", "/v1/cluster/transfer", `{"to":"n2"}`, "n2 is the leader"},
	} {
		args := append([]string{"cluster"}, strings.Fields(args)...)
		doubledutch(t, append(args, "--server", url)...).check(exitcode.OK, want.report)
		if r := <-requests; r.method != want.method || r.uri != want.uri || r.body != want.body {
			t.Errorf("%v sent %s %s %s", args, r.method, r.uri, r.body)
		}
		doubledutch(t, append(args, "--json", "--server", url)...).check(exitcode.OK, `"added": true`)
		<-requests
	}
	doubledutch(t, "cluster", "remove", "a/b", "--server", url).check(exitcode.Usage, "a node name")
	doubledutch(t, "cluster", "add", "a/b", "h4:1", "--server", url).check(exitcode.Usage, "a node name")
	doubledutch(t, "cluster", "add", "n4", "h4", "--server", url).check(exitcode.Usage, "is not a valid node address")
	doubledutch(t, "cluster", "add", "n4", "0.0.0.0:7334", "--server", url).check(exitcode.Usage, "use a unicast address")
	url, _ = fakeServer(t, respondWith(409, problemType, `{"status":409,"code":"refused","detail":"There is no node n9 in this cluster."}`))
	doubledutch(t, "cluster", "remove", "n9", "--server", url).check(exitcode.Failure, "There is no node n9")
}

func TestClusterCerts(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "certs")
	doubledutch(t, "cluster", "certs", dir, "n1", "n2").check(exitcode.OK, "created a certificate authority")
	ca, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	r := doubledutch(t, "cluster", "certs", dir, "n3", "--json").check(exitcode.OK, `"new_ca": false`)
	var got struct {
		Nodes []struct{ Name, Cert, Key, CA string }
	}
	if err := json.Unmarshal([]byte(r.out), &got); err != nil || len(got.Nodes) != 1 || got.Nodes[0].Name != "n3" {
		t.Fatalf("%s, %v", r.out, err)
	}
	if again, err := os.ReadFile(got.Nodes[0].CA); err != nil || !bytes.Equal(ca, again) {
		t.Errorf("the CA was replaced (%v)", err)
	}
	doubledutch(t, "cluster", "certs", dir, "a/b").check(exitcode.Usage, "a node name")
	doubledutch(t, "cluster", "certs", dir, "ca").check(exitcode.Failure, "cannot be used as a node name")

	// A node starts with the generated files.
	s := startServer(t, doubledutch(t, "--volatile", "--name", "n3", "--cluster-listen", "127.0.0.1:0",
		"--cluster-cert", got.Nodes[0].Cert, "--cluster-key", got.Nodes[0].Key, "--cluster-ca", got.Nodes[0].CA))
	if !strings.Contains(s.banner, "  cluster  n3 of n3 (leader n3)\n") {
		t.Errorf("unexpected banner:\n%s", s.banner)
	}
}

// Three processes form a cluster, add a fourth node, and remove it again.
func TestClusterOfThree(t *testing.T) {
	t.Parallel()
	at := harness.FreeAddresses(4)
	list := "n1=" + at[0] + ",n2=" + at[1] + ",n3=" + at[2]
	nodes := make([]*server, 3)
	var wg sync.WaitGroup
	for i, name := range []string{"n1", "n2", "n3"} {
		p := doubledutch(t, "--volatile", "--name", name, "--cluster-listen", at[i], "--cluster", list)
		wg.Go(func() { nodes[i] = startServer(t, p) })
	}
	wg.Wait()
	if t.Failed() || nodes[0] == nil || nodes[1] == nil || nodes[2] == nil {
		t.FailNow()
	}
	if !strings.Contains(nodes[0].banner, "  cluster  n1 of n1, n2, n3 (leader n") {
		t.Errorf("unexpected banner:\n%s", nodes[0].banner)
	}
	key, first := nodes[0].client("acquire", "db", "--ttl", "1h").acquired()
	for _, n := range nodes {
		n.client("acquire", "db").check(exitcode.Held, "is held")
		n.client("cluster", "status").check(exitcode.OK, "leader n")
	}
	fourth := startServer(t, doubledutch(t, "--volatile", "--name", "n4", "--cluster-listen", at[3], "--join", at[1]))
	fourth.client("show", "db").check(exitcode.OK, "held")
	fourth.client("cluster", "remove", "n9").check(exitcode.Failure, "There is no node n9")
	nodes[0].client("cluster", "remove", "n4").check(exitcode.OK, "n4 is no longer a member")
	if code := fourth.wait(); code != exitcode.Removed {
		t.Errorf("the removed node exited with %d", code)
	}
	nodes[2].client("release", "db", key).check(exitcode.OK, "released")
	nodes[1].client("cluster", "transfer").check(exitcode.OK, "transferred")
	// This must succeed even though the cluster is idle.
	nodes[1].client("cluster", "wait", "--within", "1h").check(exitcode.OK, "all members are up to date")
	if code := nodes[0].stop(syscall.SIGTERM); code != exitcode.OK {
		t.Errorf("unexpected exit code %d after SIGTERM", code)
	}
	harness.Eventually(t, "n1 is reported as unreachable", func() bool { // a slow machine may not answer one poll within the second
		r := nodes[1].client("cluster", "wait", "--within", "1s").check(exitcode.Unavailable, "")
		return strings.Contains(r.stderr, "n1 is unreachable")
	})
	if _, second := nodes[1].client("acquire", "db").acquired(); second <= first {
		t.Errorf("got the fencing token %d after %d", second, first)
	}
}

// "cluster add" fails until a node with that name is waiting at the address.
func TestClusterAdd(t *testing.T) {
	t.Parallel()
	at := harness.FreeAddresses(3)
	first := startServer(t, doubledutch(t, "--volatile", "--name", "n1", "--cluster-listen", at[0]))
	first.client("acquire", "db", "--ttl", "1h").acquired()
	first.client("cluster", "add", "n2", at[1]).check(exitcode.Failure, "responds at "+at[1])
	var second *server
	var wg sync.WaitGroup
	p := doubledutch(t, "--volatile", "--name", "n2", "--cluster-listen", at[1], "--join", "wait")
	wg.Go(func() { second = startServer(t, p) })
	harness.Eventually(t, "n2 accepts peer connections", func() bool {
		conn, err := net.Dial("tcp", at[1])
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	first.client("cluster", "add", "n3", at[1]).check(exitcode.Failure, "is named n2, not n3")
	harness.Eventually(t, "n2 is added", func() bool { return first.client("cluster", "add", "n2", at[1]).run().code == exitcode.OK })
	wg.Wait()
	if second == nil {
		t.FailNow()
	}
	second.client("acquire", "db").check(exitcode.Held, "is held")
	second.client("cluster", "add", "n2", at[1]).check(exitcode.OK, "n2 is a member")
	out := second.client("cluster", "status").check(exitcode.OK, fmt.Sprint("cluster version ", command.Version)).out
	if !strings.Contains(out, cmdutil.Version()) {
		t.Errorf("no version in\n%s", out)
	}
}

func TestSIGTERMWhileWaitingForPeers(t *testing.T) {
	at := harness.FreeAddresses(2)
	endsWithASignal(t, at[0], "--cluster", "n1="+at[0]+",n2="+at[1])
	endsWithASignal(t, at[0], "--join", at[1])
}

func endsWithASignal(t *testing.T, at string, others ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var log harness.Output
	cmd := doubledutch(t, append([]string{"serve", "--volatile", "--listen", "127.0.0.1:0", "--cluster-listen", at, "--name", "n1"}, others...)...).command(ctx)
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// It accepts peer connections while it waits.
	harness.Eventually(t, "the node accepts peer connections", func() bool {
		conn, err := net.Dial("tcp", at)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code != exitcode.OK {
		t.Errorf("%v: exit code %d after SIGTERM; it logged\n%s", others, code, log.String())
	}
}

func TestClusterCertsWorkOnTheClientPort(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const hosts = "10.0.0.1,127.0.0.1,::1,localhost,locks.example,n1\n"
	doubledutch(t, "cluster", "certs", dir, "n1", "n2", "--host", "locks.example", "--host", "n1=10.0.0.1").check(exitcode.OK, hosts)
	if r := doubledutch(t, "cluster", "certs", dir, "n1").check(exitcode.OK, hosts); r.stderr != "" { // a renewal keeps them
		t.Errorf("a renewal printed %q", r.stderr)
	}
	doubledutch(t, "cluster", "certs", dir, "n1", "--host", "10.0.0.1,10.0.0.9").check(exitcode.OK, "n1 is no longer valid for locks.example, because")
	doubledutch(t, "cluster", "certs", dir, "n1", "--host", "n2=a").check(exitcode.Usage, `"n2" is not one of the nodes`)
	doubledutch(t, "cluster", "certs", dir, "n1", "--host", "a:7333").check(exitcode.Usage, "omit any scheme and port")
	s := startServer(t, doubledutch(t, "--volatile", "--tls-cert", filepath.Join(dir, "n1.pem"), "--tls-key", filepath.Join(dir, "n1-key.pem")))
	s.client("acquire", "db", "--ca-cert", filepath.Join(dir, "ca.pem")).check(exitcode.OK, "acquired")
}
