//go:build linux && clients

package protocols

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/external"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// client is a third-party library or program. argv starts its test program in the directory
// clients.
type client struct {
	protocol, name string
	argv           []string
	minPassed      int // operations that must pass, including "version"
}

var clients = slices.Concat(
	[]client{{"HTTP", "curl", []string{"bash", "curl.sh"}, 5}},
	redisClients,
	sharedConnectionClients,
	mysqlClients,
)

// program is the path of the server binary.
var program string

func TestMain(m *testing.M) { os.Exit(harness.Main(m, prepare)) }

func prepare(dir string) error {
	if err := harness.CheckPortsAreFree(loopback(1), slices.Collect(maps.Values(ports))...); err != nil {
		return err
	}
	if err := harness.BuildInto(&program)(dir); err != nil {
		return err
	}

	// The servers are on many loopback addresses, and not every client understands a range.
	return errors.Join(os.Setenv("no_proxy", "*"), os.Setenv("NO_PROXY", "*"))
}

// python returns the command that runs a program in the virtual environment of make
// protocol-clients.
func python(program ...string) []string {
	interpreter, err := filepath.Abs(filepath.Join(document.Root, "bin/protocol-clients/bin/python"))
	if err != nil {
		panic(err)
	}
	return append([]string{interpreter}, program...)
}

// java returns the command that runs a class in clients/java, which tools/install protocol-clients compiles.
func java(class string) []string {
	return []string{"java", "-cp", "java/target/classes:java/target/jars/*", "clients." + class}
}

// ports has the port of each protocol, for our server and for reference servers.
var ports = map[string]string{"HTTP": "7333", "Redis": "6379", "MySQL": "3306"}

func TestClients(t *testing.T) {
	ours := serve(t)
	realServers := map[string]string{"Redis": serveRedis(t), "MySQL": serveMariaDB(t)}
	rows := make([]row, len(clients))
	t.Run("all", func(t *testing.T) {
		for i, c := range clients {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				rows[i] = rowOf(c, c.run(t, ours))
			})
			if host, hasRealServer := realServers[c.protocol]; hasRealServer {
				t.Run(c.name+" with a real server", func(t *testing.T) {
					if host == "" {
						prereq.Missing(t, "a server for "+c.protocol)
					}
					t.Parallel()
					c.run(t, host)
				})
			}
		}
	})
	if !t.Failed() {
		checkTable(t, rows)
	}
}

// run returns the operations that passed, starting with the client's version.
func (c client) run(t *testing.T, host string) []external.Outcome {
	t.Helper()
	prereq.Tool(t, c.argv[0])
	if _, err := os.Stat("clients/java/target/jars"); err != nil && c.argv[0] == "java" {
		prereq.Missing(t, c.name+": run tools/install protocol-clients")
	}
	ctx, cancel := context.WithTimeout(t.Context(), external.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.argv[0], append(c.argv[1:len(c.argv):len(c.argv)], host, ports[c.protocol])...)
	cmd.Dir = "clients"
	cmd.Env = append(document.Environment(), "PYTHONDONTWRITEBYTECODE=1")
	passed := external.Run(t, cmd, 0)
	switch {
	case len(passed) == 0 && !t.Failed():
		prereq.Missing(t, c.name)
	case len(passed) < c.minPassed:
		t.Errorf("%d operations passed, want at least %d", len(passed), c.minPassed)
	}
	return passed
}

// serve runs a server with all protocols until the test ends, and returns its host.
func serve(t *testing.T, flags ...string) string {
	t.Helper()
	host := loopback(1)
	protocols := []string{"--listen", addressOf(host, "HTTP"), "--terraform", "--redis-listen", addressOf(host, "Redis"), "--mysql-listen", addressOf(host, "MySQL")}
	harness.StartServer(t, harness.ServeCommand(program, append(protocols, flags...)...))
	return host
}

// addressOf returns the address at which a host serves a protocol.
func addressOf(host, protocol string) string { return net.JoinHostPort(host, ports[protocol]) }

// isReady returns a readiness probe for our server.
func isReady(host string) func() error {
	return func() error {
		reply, err := http.Get("http://" + addressOf(host, "HTTP") + "/readyz")
		if err != nil {
			return err
		}
		_ = reply.Body.Close()
		if reply.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d", reply.StatusCode)
		}
		return nil
	}
}

// serveRedis runs redis-server until the test ends. It returns the host, or "" if Redis is not
// installed.
func serveRedis(t *testing.T) string { return serveRedisAt(t, loopback(2)) }

func serveRedisAt(t *testing.T, host string) string {
	t.Helper()
	program, err := exec.LookPath("redis-server")
	if err != nil {
		return ""
	}
	start(t, isListening(host, "Redis"), program, "--bind", host, "--port", ports["Redis"], "--dir", t.TempDir(), "--save", "")
	return host
}

// serveMariaDB runs MariaDB until the test ends. It returns the host, or "" if MariaDB is not
// installed. The server skips authentication, so it needs no system tables, and has an empty
// database "app".
func serveMariaDB(t *testing.T) string {
	t.Helper()
	program, err := exec.LookPath("mariadbd")
	if err != nil {
		return ""
	}
	host, dir := loopback(3), t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "data", "app"), 0o700); err != nil {
		t.Fatal(err)
	}
	start(t, isListening(host, "MySQL"), program, "--no-defaults", "--skip-grant-tables", "--user=root", "--bind-address="+host, "--port="+ports["MySQL"],
		"--datadir="+filepath.Join(dir, "data"), "--socket="+filepath.Join(dir, "socket"), "--pid-file="+filepath.Join(dir, "pid"))
	return host
}

// isListening returns a probe that checks whether a host accepts connections for a protocol.
func isListening(host, protocol string) func() error {
	return func() error {
		c, err := net.Dial("tcp", addressOf(host, protocol))
		if err == nil {
			_ = c.Close()
		}
		return err
	}
}

// loopback returns a loopback address that is unique to this process.
func loopback(n int) string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 1+pid%250, pid/250%250, 100+n)
}

// start runs a server until the test ends, and waits until it is ready.
func start(t *testing.T, ready func() error, argv ...string) {
	t.Helper()
	launch(t, argv...).await(t, ready)
}

// server is a process that runs until the test ends.
type server struct {
	*harness.Process
	name string
}

func launch(t *testing.T, argv ...string) *server {
	t.Helper()
	process, _ := harness.Background(t, harness.Command{Argv: argv})
	return &server{Process: process, name: argv[0]}
}

// await waits until the server is ready.
func (s *server) await(t *testing.T, ready func() error) {
	t.Helper()

	err := harness.Poll(harness.HangTimeout, harness.PollInterval, func() error {
		if s.IsGone() {
			t.Fatalf("%s exited with code %d", s.name, s.Code())
		}
		return ready()
	})
	if err != nil {
		t.Fatalf("%s did not become ready: %v", s.name, err)
	}
}
