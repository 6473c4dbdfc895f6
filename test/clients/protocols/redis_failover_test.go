//go:build linux && clients

package protocols

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/external"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// In these tests a library loses the reply to a command that has taken effect, and retries it at
// another node. They use TLS and an access token, as a production cluster does.

const failoverLock = "app/job"

// The client's node freezes after it has forwarded the acquire. When it thaws, it cannot deliver the
// grant, which the client has meanwhile found by reading the key.
func TestClientThatComparesValues(t *testing.T) {
	if _, err := os.Stat(python()[0]); err != nil {
		prereq.Missing(t, "redis-py: run tools/install protocol-clients")
	}
	c := startSecureCluster(t, 100*time.Millisecond, "--cluster-timing", "wan")
	leader, follower := c.roles()
	b := startBalancer(t, c.balancerHost, follower.host)
	app := c.startLibrary(python("failover/compare.py")...)

	b.dropping.Store(true)
	app.send("lock")
	leader.await(t, func() error { // a linearizable read would take longer than the follower's response
		return expectIn(c.get(leader, "/v1/locks/"+escaped(failoverLock)+"?consistency=stale"), app.holder)
	})
	c.signal(follower, syscall.SIGSTOP)
	b.failOver(leader.host)
	app.expect("found its value")

	c.signal(follower, syscall.SIGCONT)
	follower.await(t, c.isReady(follower))
	rival := c.dial(follower)
	for range 3 { // these commands follow any revocation by the follower
		rival.expect("$-1", "SET", failoverLock, "rival", "NX", "PX", "600000")
	}
	app.send("unlock")
	app.expect("unlocked")
	rival.expect("+OK", "SET", failoverLock, "rival", "NX", "PX", "600000")
}

// The leader dies after it has committed the inner one of two unlocks.
func TestRetriedNestedUnlock(t *testing.T) {
	classPath := redissonClassPath(t)
	c := startSecureCluster(t, 0)
	leader, follower := c.roles()
	b := startBalancer(t, c.balancerHost, leader.host)
	app := c.startLibrary("java", "-cp", classPath, "failover/Nested.java")
	for range 2 {
		app.send("lock")
		app.expect("locked")
	}

	b.dropping.Store(true)
	app.send("unlock")
	rival := c.dial(follower)
	follower.await(t, func() error { return expectIn(rival.do("HGET", failoverLock, app.holder), `"1"`) })
	leader.KillAll()
	b.failOver(follower.host)
	app.expect("unlocked")

	rival.expect(`"1"`, "HGET", failoverLock, app.holder)
	rival.expect("$-1", "SET", failoverLock, "rival", "NX", "PX", "600000")
	app.send("unlock")
	app.expect("unlocked")
	rival.expect("+OK", "SET", failoverLock, "rival", "NX", "PX", "600000")
}

// redissonClassPath returns the class path of a Redisson that retries an unlock.
func redissonClassPath(t *testing.T) string {
	t.Helper()
	prereq.Tool(t, "java")
	file := filepath.Join(t.TempDir(), "classpath")
	log := output(t, "mvn", "--quiet", "--batch-mode", "--file", "clients/failover/pom.xml", "dependency:build-classpath", "-Dmdep.outputFile="+file)
	path, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("%v: %s", err, log)
	}
	return string(path)
}

func expectIn(got, want string) error {
	if !strings.Contains(got, want) {
		return fmt.Errorf("got %s, want %s", got, want)
	}
	return nil
}

// library is a program in clients/failover. It connects to the balancer, prints the value under
// which it holds the lock, and then prints a line for each "lock" and "unlock" that it reads.
type library struct {
	t      *testing.T
	holder string
	in     io.Writer
	out    *bufio.Scanner
	stderr harness.Output
}

func (c *secureCluster) startLibrary(argv ...string) *library {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), external.Timeout)
	l := &library{t: c.t}
	cmd := exec.CommandContext(ctx, argv[0], append(argv[1:], c.balancerHost, c.caFile, failoverLock)...)
	cmd.Dir, cmd.Stderr = "clients", &l.stderr
	cmd.Env = append(document.Environment(), "PYTHONDONTWRITEBYTECODE=1", "ACCESS_TOKEN="+c.secret)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		cancel()
		_ = cmd.Wait()
	})
	l.in, l.out = in, bufio.NewScanner(out)
	l.holder = l.read()
	return l
}

func (l *library) send(command string) {
	l.t.Helper()
	if _, err := fmt.Fprintln(l.in, command); err != nil {
		l.t.Fatalf("%v: %s", err, l.stderr.String())
	}
}

func (l *library) read() string {
	l.t.Helper()
	if !l.out.Scan() {
		l.t.Fatalf("the client has exited: %s", l.stderr.String())
	}
	return l.out.Text()
}

func (l *library) expect(want string) {
	l.t.Helper()
	if got := l.read(); got != want {
		l.t.Fatalf("the client printed %q, want %q", got, want)
	}
}
