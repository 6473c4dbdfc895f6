//go:build linux && torture && clients

package torture

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// A protocol is identified by its port on a node.
type protocol string

const (
	httpProtocol  protocol = "7333"
	redisProtocol protocol = "6379"
	mysqlProtocol protocol = "3306"
)

// A library is a client that applications lock with.
type library struct {
	name        string
	protocol    protocol
	noticesLoss bool
	// driver returns the command of a process that speaks the conformance suite's driver protocol.
	// It is nil for `doubledutch run`.
	driver func(*site) *exec.Cmd
}

var (
	ownClients = []*library{
		{"go", httpProtocol, true, func(s *site) *exec.Cmd { return exec.Command("env", "CONFORMANCE_GO_DRIVER=1", s.built.goDriver) }},
		{"python", httpProtocol, true, func(s *site) *exec.Cmd { return drivers.Python(s.t, "threads") }},
		{"asyncio", httpProtocol, true, func(s *site) *exec.Cmd { return drivers.Python(s.t, "asyncio") }},
		{"typescript", httpProtocol, true, func(s *site) *exec.Cmd { return drivers.TypeScript(s.t) }},
		{"java", httpProtocol, true, func(s *site) *exec.Cmd {
			return exec.Command(prereq.OldestJava(s.t), "-XX:TieredStopAtLevel=1", "-cp", s.built.javaClasses, "Driver")
		}},
		{"run", httpProtocol, true, nil},
	}
	retryingRedis = []*library{inPython("redis-py", redisProtocol, true), inNode("ioredis", redisProtocol)}
	stoppingRedis = []*library{inNode("redis-semaphore", redisProtocol)}
	checkingMySQL = []*library{inNode("mysql2", mysqlProtocol)}
	silentMySQL   = []*library{inPython("PyMySQL", mysqlProtocol, false)}
)

const (
	thirdPartyClients = "../clients/protocols/clients/"
	thirdPartyPython  = "../../bin/protocol-clients/bin/python"
)

func inPython(name string, p protocol, noticesLoss bool) *library {
	return &library{name, p, noticesLoss, func(*site) *exec.Cmd {
		return exec.Command(thirdPartyPython, "-B", thirdPartyClients+"holder.py", name)
	}}
}

func inNode(name string, p protocol) *library {
	return &library{name, p, true, func(*site) *exec.Cmd { return exec.Command("node", thirdPartyClients+"holder.mjs", name) }}
}

// programs has the paths of what is built once for all sites.
type programs struct{ server, goDriver, javaClasses string }

func buildPrograms(t *testing.T) programs {
	for _, path := range []string{thirdPartyPython, thirdPartyClients + "node_modules"} {
		if _, err := os.Stat(path); err != nil {
			prereq.Missing(t, "the third-party clients (make protocol-clients)")
		}
	}
	prereq.Tool(t, "javac")
	dir := t.TempDir()
	p := programs{filepath.Join(dir, "doubledutch"), filepath.Join(dir, "go-driver"), filepath.Join(dir, "java")}
	_, err := run("go", "test", "-c", "-vet=off", "-o", p.goDriver, "../clients/conformance")
	for _, err := range []error{err, harness.Build(p.server), drivers.CompileJava(p.javaClasses)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// A locker is one application's use of a library.
type locker interface {
	// acquire waits for the lock without a limit.
	acquire() error
	// check returns nil if the application would go on working under the lock.
	check() error
	release() error
}

// startLibrary starts a library's driver on the clients' host, and returns a function that connects
// an application.
func (s *site) startLibrary(l *library) func(lock string, servers []string) (locker, error) {
	env := []string{"DOUBLEDUTCH_CA_CERT=" + s.caFile(), "DOUBLEDUTCH_API_KEY_FILE=" + s.secretFile(l.protocol)}
	if l.driver == nil {
		return func(lock string, servers []string) (locker, error) { return s.newRunLocker(lock, servers, env) }
	}
	driver := l.driver(s)
	cmd := s.command(clientHost, driver.Args...)
	cmd.Dir = driver.Dir
	send := drivers.Start(s.t, cmd, env)
	return func(lock string, servers []string) (locker, error) {
		d := driverLocker{send, lock}
		return d, d.call(drivers.Message{"op": "connect", "client": lock, "servers": servers})
	}
}

// driverLocker uses the lock's name as the handle of its client and its lease.
type driverLocker struct {
	send func(drivers.Message) drivers.Message
	lock string
}

func (d driverLocker) call(request drivers.Message) error {
	if reply := d.send(request); reply["error"] != nil {
		return fmt.Errorf("%v: %v", reply["error"], reply["message"])
	}
	return nil
}

func (d driverLocker) acquire() error {
	return d.call(drivers.Message{"op": "acquire", "client": d.lock, "lease": d.lock, "lock": d.lock, "ttl": silentTTL.Seconds(), "wait": -1})
}

func (d driverLocker) check() error { return d.call(drivers.Message{"op": "check", "lease": d.lock}) }

func (d driverLocker) release() error {
	return d.call(drivers.Message{"op": "release", "lease": d.lock})
}

// runLocker runs cat under `doubledutch run`. The work goes on for as long as cat echoes lines.
type runLocker struct {
	cmd    *exec.Cmd
	stderr harness.Output

	mu     sync.Mutex // serialises checks
	stdin  io.WriteCloser
	stdout *bufio.Reader
}

func (s *site) newRunLocker(lock string, servers, env []string) (locker, error) {
	r := &runLocker{cmd: s.command(clientHost, s.built.server, "run", lock, "--server", strings.Join(servers, ","), "--ttl", silentTTL.String(), "--", "cat")}
	r.cmd.Env, r.cmd.Stderr = append(os.Environ(), env...), &r.stderr
	stdout, err := r.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	r.stdout = bufio.NewReader(stdout)
	if r.stdin, err = r.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	s.t.Cleanup(func() {
		if r.cmd.Process != nil {
			_ = r.stdin.Close()
			_ = r.cmd.Process.Kill()
			_ = r.cmd.Wait()
		}
	})
	return r, nil
}

func (r *runLocker) acquire() error {
	if err := r.cmd.Start(); err != nil {
		return err
	}
	return r.check()
}

func (r *runLocker) check() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, _ = io.WriteString(r.stdin, "working\n") // if this fails, so does the read
	if _, err := r.stdout.ReadString('\n'); err != nil {
		return fmt.Errorf("the command is not running: %s", r.stderr.String())
	}
	return nil
}

func (r *runLocker) release() error { return r.stdin.Close() }
