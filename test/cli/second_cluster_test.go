//go:build unix

package cli_test

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// A grownCluster began as n1 alone, and has mutual TLS. Lock key "a" holds the lock "db".
type grownCluster struct {
	t       *testing.T
	members []member
	nodes   []*server
	certs   string
	token   uint64
}

func growCluster(t *testing.T) *grownCluster {
	t.Helper()
	c := &grownCluster{t: t, members: threeMembers(t), certs: filepath.Join(t.TempDir(), "certs")}
	doubledutch(t, "cluster", "certs", c.certs, "n1", "n2", "n3").check(exitcode.OK, "")
	c.nodes = []*server{startServer(t, c.program(0))}
	for i := 1; i < 3; i++ {
		c.nodes = append(c.nodes, startServer(t, c.program(i, "--join", c.members[0].addr)))
	}
	c.nodes[0].client("cluster", "wait", "--members", "3").check(exitcode.OK, "")
	c.token = c.nodes[1].acquire("db", testKey("a"), `,"ttl":3600`)
	return c
}

// program returns the usual flags of member i, followed by args.
func (c *grownCluster) program(i int, args ...string) *program {
	file := filepath.Join(c.certs, c.members[i].name)
	tls := []string{"--cluster-cert", file + ".pem", "--cluster-key", file + "-key.pem", "--cluster-ca", filepath.Join(c.certs, "ca.pem")}
	return c.members[i].program(c.t, append(tls, args...)...)
}

// loseFirstDisk kills n1 and moves its data directory to the returned path.
func (c *grownCluster) loseFirstDisk() string {
	kill(c.t, c.nodes[:1])
	return moveAside(c.t, c.members[0].dir)
}

// signalOthers sends a signal to n2 and n3.
func (c *grownCluster) signalOthers(s os.Signal) {
	for _, n := range c.nodes[1:] {
		if err := n.cmd.Process.Signal(s); err != nil {
			c.t.Fatal(err)
		}
	}
}

// removeAsTold runs the "cluster remove" command in an error message.
func (c *grownCluster) removeAsTold(message string) {
	c.t.Helper()
	c.nodes[1].client(strings.Fields(extract(c.t, message, `\(doubledutch (cluster remove \S+)\)`))...).check(exitcode.OK, "no longer a member")
}

// joinAsTold starts n1 with the --join flag that an error message describes.
func (c *grownCluster) joinAsTold(message string) *program {
	c.t.Helper()
	return c.program(0, "--join", c.members[extract(c.t, message, `--join and the peer address of n(\d)`)[0]-'1'].addr)
}

// checkMember checks that n has the cluster's state.
func (c *grownCluster) checkMember(n *server) {
	c.t.Helper()
	if got := n.acquire("db", testKey("a"), `,"ttl":3600`); got != c.token {
		c.t.Errorf("got fencing token %d, want %d", got, c.token)
	}
	n.client("acquire", "db", "--wait", "0").check(exitcode.Held, "")
	n.client("cluster", "wait", "--members", "3").check(exitcode.OK, "")
}

func moveAside(t *testing.T, dir string) string {
	t.Helper()
	aside := filepath.Join(t.TempDir(), "aside")
	if err := os.Rename(dir, aside); err != nil {
		t.Fatal(err)
	}
	return aside
}

// extract returns the first group of the first match of pattern in a message.
func extract(t *testing.T, message, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(message)
	if match == nil {
		t.Fatalf("%s is not in\n%s", pattern, message)
	}
	return match[1]
}

// refusesToStart runs serve with the flags of p, and returns its error output.
func refusesToStart(p *program, code int, contains string) string {
	p.t.Helper()
	p.args = append([]string{"serve", "--listen", "127.0.0.1:0"}, p.args...)
	return p.check(code, contains).stderr
}

func (r *server) probe(path string) (status int, body string) {
	r.t.Helper()
	resp, err := http.Get(r.url + path)
	if err != nil {
		r.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

func TestFirstNodeIsToldToUseJoin(t *testing.T) {
	t.Parallel()
	c := growCluster(t)
	c.nodes[0].awaitLog("would bootstrap a second cluster")
	findings := c.nodes[2].client("findings", "--json").check(exitcode.OK, "bootstrap_flags").out
	flags := strings.Fields(extract(t, findings, `Restart it with (.*?), and without --cluster`))
	_ = c.nodes[0].stop(syscall.SIGTERM)
	c.nodes[0] = startServer(t, c.program(0, flags...))
	c.checkMember(c.nodes[0])
	if out := c.nodes[0].client("findings", "--json").run().out; strings.Contains(out, "bootstrap_flags") {
		t.Errorf("the finding remains:\n%s", out)
	}
	c.loseFirstDisk()
	c.removeAsTold(refusesToStart(c.program(0, flags...), exitcode.Failure, "remove it first"))
	c.checkMember(startServer(t, c.program(0, flags...)))
}

func TestFirstNodeWithEmptyDisk(t *testing.T) {
	t.Parallel()
	const refusal = "will not bootstrap a second cluster"
	c := growCluster(t)
	original := c.loseFirstDisk()
	refusesToStart(c.program(0), exitcode.Failure, "mount it or pass it with --data-dir")
	c.members[0].dir = original
	c.nodes[0] = startServer(t, c.program(0))
	c.checkMember(c.nodes[0])

	c.loseFirstDisk()
	message := refusesToStart(c.program(0), exitcode.Failure, refusal)
	c.removeAsTold(message)
	// The cluster no longer calls, and a supervisor restarts the node before its flags are changed.
	refusesToStart(c.program(0), exitcode.Failure, refusal)
	n1 := startServer(t, c.joinAsTold(message))
	c.checkMember(n1)
	_ = n1.stop(syscall.SIGTERM)
	c.checkMember(startServer(t, c.joinAsTold(message)))
}

// bootstrapSecondCluster starts n1 on an empty disk while the others cannot call it, and returns
// its log once they have.
func (c *grownCluster) bootstrapSecondCluster() (log string) {
	c.t.Helper()
	c.loseFirstDisk()
	c.signalOthers(syscall.SIGSTOP)
	n1 := startServer(c.t, c.program(0))
	n1.acquire("second", testKey("b"), `,"ttl":3600`)
	c.signalOthers(syscall.SIGCONT)
	n1.awaitLog("stopped serving")
	if status, body := n1.probe("/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(body, "--join") {
		c.t.Errorf("/readyz: %d %s", status, body)
	}
	if status, body := n1.probe("/getLock/db"); status != http.StatusServiceUnavailable {
		c.t.Errorf("/getLock: %d %s", status, body)
	}
	if status, body := n1.probe("/healthz"); status != http.StatusOK {
		c.t.Errorf("/healthz: %d %s", status, body)
	}
	if code := n1.stop(syscall.SIGTERM); code != exitcode.OK {
		c.t.Errorf("got exit code %d", code)
	}
	return n1.log.String()
}

func TestSecondClusterStopsAndRejoins(t *testing.T) {
	t.Parallel()
	c := growCluster(t)
	message := c.bootstrapSecondCluster()
	c.removeAsTold(message)
	refusesToStart(c.joinAsTold(message), exitcode.Failure, "move this data directory aside")
	moveAside(t, c.members[0].dir)
	c.checkMember(startServer(t, c.joinAsTold(message)))
}

func TestSecondClusterIsKeptIfTheFirstIsObsolete(t *testing.T) {
	t.Parallel()
	c := growCluster(t)
	message := c.bootstrapSecondCluster()
	kill(t, c.nodes[1:])
	if err := os.Remove(extract(t, message, `stop all nodes of the other cluster.*?; then delete (\S+) and restart`)); err != nil {
		t.Fatal(err)
	}
	startServer(t, c.program(0)).client("release", "second", testKey("b")).check(exitcode.OK, "released")
}

// The restored node has the name, the address and the certificate of a member of the old cluster,
// which still has a leader.
func TestRestoreBesideTheOldCluster(t *testing.T) {
	t.Parallel()
	c := growCluster(t)
	file, _ := c.nodes[1].backUp()
	c.loseFirstDisk()
	c.members[0].dir = restored(t, file, "--name", "n1")
	n1 := startServer(t, c.program(0))
	n1.awaitLog("another cluster has a member at this node's address")
	n1.client("findings", "--json").check(exitcode.NeedsAction, "second_cluster")
	n1.client("release", "db", testKey("a")).check(exitcode.OK, "released")
}

func TestJoinIsReportedIfANodeWasFirstStartedWithoutIt(t *testing.T) {
	t.Parallel()
	members := threeMembers(t)
	var nodes []*server
	for _, m := range members[:2] {
		_ = startServer(t, doubledutch(t, "--data-dir", m.dir)).stop(syscall.SIGTERM)
	}
	nodes = append(nodes, startServer(t, doubledutch(t, "--data-dir", members[0].dir, "--cluster-listen", members[0].addr)))
	nodes = append(nodes, startServer(t, doubledutch(t, "--data-dir", members[1].dir, "--cluster-listen", members[1].addr, "--join", members[0].addr)))
	nodes[1].awaitLog("ignores --join")
	nodes[1].client("findings", "--json").check(exitcode.NeedsAction, "move its data directory aside")
	_ = nodes[1].stop(syscall.SIGTERM)
	moveAside(t, members[1].dir)
	startServer(t, members[1].program(t, "--join", members[0].addr)).client("cluster", "wait", "--members", "2").check(exitcode.OK, "")
}

// As in the manual, the restored node has --join, but the old cluster was not stopped.
func TestRestoredNodeIsToldHowToKeepItsData(t *testing.T) {
	t.Parallel()
	c := growCluster(t)
	file, _ := c.nodes[1].backUp()
	c.nodes[1].client("release", "db", testKey("a")).check(exitcode.OK, "released") // only the backup has the lease
	c.loseFirstDisk()
	c.members[0].dir = restored(t, file, "--name", "n1")
	n1 := startServer(t, c.program(0, "--join", c.members[1].addr))
	n1.awaitLog("ignores --join")
	const advice = "as after a restore of the whole cluster, stop the other cluster's nodes, and start them with empty data directories and --join"
	n1.awaitLog(advice)
	n1.client("findings", "--json").check(exitcode.NeedsAction, advice)
	kill(t, c.nodes[1:])
	for i := 1; i < 3; i++ {
		moveAside(t, c.members[i].dir)
		c.nodes[i] = startServer(t, c.program(i, "--join", c.members[0].addr))
	}
	c.checkMember(c.nodes[2])
}

// A founder has the address of n3 of a cluster that it never belonged to, and which must keep running.
func TestFounderStoppedByUnrelatedClusterKeepsItsData(t *testing.T) {
	t.Parallel()
	c := growCluster(t)
	kill(t, c.nodes[2:])
	founder := *c
	founder.members = []member{{"n1", c.members[2].addr, filepath.Join(t.TempDir(), "founder")}}
	signal := func(s os.Signal) { must(t, c.nodes[0].cmd.Process.Signal(s), c.nodes[1].cmd.Process.Signal(s)) }
	signal(syscall.SIGSTOP)
	n := startServer(t, founder.program(0))
	n.acquire("wanted", testKey("b"), `,"ttl":3600`)
	signal(syscall.SIGCONT)
	n.awaitLog("stopped serving")
	if _, body := n.probe("/readyz"); !strings.Contains(body, "its data is intact") {
		t.Errorf("/readyz: %s", body)
	}
	_ = n.stop(syscall.SIGTERM)

	message := refusesToStart(founder.program(0), exitcode.Failure, "to keep this node's data")
	conflict := extract(t, message, `remove its member at this address; then delete (\S+) and restart`)
	harness.Eventually(t, "n3 is removed", func() bool { return c.nodes[0].client("cluster", "remove", "n3").run().code == exitcode.OK })
	must(t, os.Remove(conflict))
	startServer(t, founder.program(0)).client("release", "wanted", testKey("b")).check(exitcode.OK, "released")
	c.nodes[0].client("release", "db", testKey("a")).check(exitcode.OK, "released")
}
