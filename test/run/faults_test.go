//go:build linux

package run

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The TTL is short enough for quick tests, and long enough for a busy machine.
const (
	ttl     = 6 * time.Second
	runWith = "--ttl=6s --grace=500ms --timeout=2s"
)

// contest is a command that holds a lock, and a second client that waits for it.
type contest struct {
	*testing.T
	server     *process
	address    string // of the server, for the second client
	run        *process
	heartbeats *heartbeats
	granted    <-chan time.Duration
}

// setup configures a contest. The zero value uses a server on loopback.
type setup struct {
	listen  string                     // default 127.0.0.1:0
	flags   []string                   // of the server
	through func(server string) string // returns the server address that run uses
	wrap    []string                   // command to start run under
	args    string                     // additional flags of run
}

// start starts the server, the command and the second client.
func (g setup) start(t *testing.T) *contest {
	t.Helper()
	t.Parallel()
	if g.listen == "" {
		g.listen = "127.0.0.1:0"
	}
	c := &contest{T: t, heartbeats: &heartbeats{t, t.TempDir()}}
	c.server, c.address = serve(t, g.listen, g.flags...)
	through := c.address
	if g.through != nil {
		through = g.through(c.address)
	}
	args := []string{"run", "--server=http://" + through}
	args = append(args, strings.Fields(runWith+" "+g.args)...)
	args = append(args, "lock", "--", "/proc/self/exe", "command")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	args[len(args)-2] = self
	c.run = start(t, g.wrap, []string{heartVariable + "=" + c.heartbeats.dir}, args...)
	c.heartbeats.awaitBeats()
	c.granted = rival(t, c.address, "lock")
	return c
}

// grantTime waits until the second client has acquired the lock, and returns that time.
func (c *contest) grantTime() time.Duration {
	c.Helper()
	select {
	case at := <-c.granted:
		return at
	case <-time.After(2 * hangTimeout):
		c.Fatal("the second client does not get the lock")
	}
	return 0
}

// assertSafe checks that all processes were dead before the second client acquired the lock.
func (c *contest) assertSafe() {
	c.Helper()
	at := c.grantTime()
	if late := c.heartbeats.late(at); late != "" {
		c.Errorf("processes alive after the next grant: %s", late)
		return
	}
	c.Log(c.run.stderr.String())
	c.Logf("the last heartbeat was %v before the next grant", c.heartbeats.gap(at))
}

func (c *contest) code(want int) {
	c.Helper()
	if got := c.run.code(); got != want {
		c.Errorf("run exited with %d, want %d", got, want)
	}
}

func TestNetworkPartition(t *testing.T) {
	var proxy *blackHole
	c := setup{through: func(server string) string {
		proxy = newBlackHole(t, server)
		return proxy.address
	}}.start(t)
	proxy.cut.Store(true)
	c.assertSafe()
	c.code(123)
}

func TestNetworkPartitionBetweenNamespaces(t *testing.T) {
	ns := newNamespace(t)
	c := setup{
		listen: ns.here + ":0", flags: []string{"--insecure"}, wrap: ns.wrap(),
	}.start(t)
	ns.cut(t)
	c.assertSafe()
	c.code(123)
}

// The server continues after the TTL has passed, and grants the lock immediately.
func TestServerIsFrozen(t *testing.T) {
	c := setup{}.start(t)
	c.server.signal(syscall.SIGSTOP)
	time.Sleep(ttl) // the test is about what happens in this time
	c.server.signal(syscall.SIGCONT)
	c.assertSafe()
	c.code(123)
}

func TestWrapperIsKilled(t *testing.T) {
	c := setup{}.start(t)
	c.run.signal(syscall.SIGKILL)
	c.assertSafe()
}

func TestWrapperIsStopped(t *testing.T) {
	c := setup{}.start(t)
	c.run.signal(syscall.SIGSTOP)
	c.assertSafe()
	c.run.signal(syscall.SIGCONT)
	c.code(123)
}

func TestGuardianIsKilled(t *testing.T) {
	c := setup{}.start(t)
	if err := syscall.Kill(c.run.guardian(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	c.assertSafe()
	c.code(125)
}

func TestNetworkPartitionWithStoppedGuardian(t *testing.T) {
	var proxy *blackHole
	c := setup{through: func(server string) string {
		proxy = newBlackHole(t, server)
		return proxy.address
	}}.start(t)
	if err := syscall.Kill(c.run.guardian(), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	proxy.cut.Store(true)
	c.assertSafe()
	c.code(123)
}

// The command's leftover processes are killed before the lock is released.
func TestCommandIsKilled(t *testing.T) {
	c := setup{args: "--leftover=kill --verbose"}.start(t)
	for _, command := range children(t, c.run.guardian()) {
		if name, _ := os.ReadFile("/proc/" + strconv.Itoa(command) + "/cmdline"); strings.HasSuffix(string(name), "\x00command\x00") {
			_ = syscall.Kill(command, syscall.SIGKILL)
		}
	}
	c.assertSafe()
	c.code(137)
}

// The check itself must be able to fail: with --on-lost=warn, the command outlives its lease.
func TestCheckDetectsLateHeartbeats(t *testing.T) {
	var proxy *blackHole
	c := setup{args: "--on-lost=warn", through: func(server string) string {
		proxy = newBlackHole(t, server)
		return proxy.address
	}}.start(t)
	proxy.cut.Store(true)
	if c.heartbeats.late(c.grantTime()) == "" {
		t.Error("late heartbeats were not detected")
	}
	c.run.signal(syscall.SIGKILL) // the guardian then kills the command
	eventually(t, "the heartbeats stop", func() bool {
		before := c.heartbeats.lastBeats()
		time.Sleep(20 * beatEvery)
		after := c.heartbeats.lastBeats()
		for name := range before {
			if before[name] != after[name] {
				return false
			}
		}
		return true
	})
}
