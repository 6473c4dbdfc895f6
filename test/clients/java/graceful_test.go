//go:build linux && clients

package java

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// hang is a timeout that only a hang reaches, even on an overloaded machine.
const hang = 2 * time.Minute

// buildOrders builds the application in testdata/orders, and returns its jar.
func buildOrders(t *testing.T, w *workspace) string {
	t.Helper()
	home := filepath.Join(w.dir, "orders")
	if err := os.CopyFS(home, os.DirFS("testdata/orders")); err != nil {
		t.Fatal(err)
	}
	if output, err := w.maven(t, home, "package"); err != nil {
		t.Fatalf("mvn: %v\n%s", err, output)
	}
	return filepath.Join(home, "target", "orders-1.jar")
}

// testGracefulShutdown sends SIGTERM to a Spring Boot application whose requests are waiting for a
// lock. Spring waits for them, so each must get the lock in turn and succeed. One of them holds a
// second lock meanwhile, which must survive an outage during the shutdown.
func testGracefulShutdown(t *testing.T, w *workspace, ordersJar string) {
	addresses := harness.FreeAddresses(2)
	server, ca := startTLSServer(t, w.program, addresses[0])
	host, port, _ := strings.Cut(addresses[1], ":")
	app, appLog := harness.Background(t, harness.Command{
		Argv: []string{
			"java", "-XX:TieredStopAtLevel=1", "-jar", ordersJar,
			"--server.address=" + host, "--server.port=" + port, "--spring.lifecycle.timeout-per-shutdown-phase=2m",
		},
		Env: []string{"DOUBLEDUTCH_SERVER=" + server.URL, "DOUBLEDUTCH_CA_CERT=" + ca},
	})
	awaitOutput(t, appLog, "Started Orders")

	c, err := client.New([]string{server.URL}, client.WithCACertFile(ca))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	lease, err := c.Lock(t.Context(), "orders", client.TTL(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"200 1", "200 2", "200 3", "200 4", "200 5"}
	responses := make(chan string, len(want))
	for _, path := range []string{"/batches", "/orders", "/orders", "/orders", "/orders"} {
		go func() { responses <- post("http://" + addresses[1] + path) }()
	}
	harness.EventuallyWithin(t, hang, "all requests are queued", func() bool {
		info, err := c.Get(t.Context(), "orders")
		return err == nil && info.QueueLength == len(want)
	})

	terminate(t, app)
	awaitOutput(t, appLog, "Commencing graceful shutdown")
	time.Sleep(time.Second) // the longest that the client's own shutdown hook runs
	freeze(t, server, 5*time.Second)
	if err := lease.Unlock(t.Context()); err != nil {
		t.Fatal(err)
	}
	var got []string
	for range want {
		got = append(got, <-responses)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got the responses %q, want %q", got, want)
	}
	awaitExit(t, app)
	for _, name := range []string{"orders", "batch"} {
		if info, err := c.Get(t.Context(), name); err != nil || info.Held {
			t.Errorf("got %+v and the error %v after the exit, want the lock %q to be free", info, err, name)
		}
	}
}

// freeze stops the server's process for a while, which its clients see as an outage.
func freeze(t *testing.T, server *harness.Server, duration time.Duration) {
	t.Helper()
	if err := server.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	time.Sleep(duration)
	if err := server.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
}

// startTLSServer starts a server, and returns it and the file with its CA certificate.
func startTLSServer(t *testing.T, program, address string) (server *harness.Server, ca string) {
	t.Helper()
	dir := t.TempDir()
	host, _, _ := strings.Cut(address, ":")
	certs := exec.CommandContext(t.Context(), program, "cluster", "certs", dir, "n1", "--host", host)
	certs.Env = document.Environment()
	if out, err := certs.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	server = harness.StartServer(t, harness.ServeCommand(program, "--listen", address,
		"--tls-cert", filepath.Join(dir, "n1.pem"), "--tls-key", filepath.Join(dir, "n1-key.pem")))
	return server, filepath.Join(dir, "ca.pem")
}

func awaitOutput(t *testing.T, log *harness.Output, text string) {
	t.Helper()
	harness.EventuallyWithin(t, hang, fmt.Sprintf("the process has printed %q", text), func() bool { return strings.Contains(log.String(), text) })
}

// post returns the status and body of the response, or the error.
func post(url string) string {
	response, err := (&http.Client{Timeout: 2 * hang}).Post(url, "text/plain", nil)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}
