//go:build linux && clients

package hosts

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// testServesWithRejectedJob starts a web server whose credential the lock server rejects, as after a
// rotation. The web server must log that, and serve its pages on the Unix socket.
func testServesWithRejectedJob(t *testing.T, command harness.Command, socket string) {
	server := harness.StartServer(t, harness.ServeCommand(program, "--api-key", "the-api-key-after-its-rotation"))
	command.Env = append(command.Env, "DOUBLEDUTCH_API_KEY=the-api-key-before-its-rotation")

	host := startReplica(t, server, command)
	host.await(t, "the rejection is logged", func() bool { return strings.Contains(host.output.String(), "Refused") })

	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) }
	browser := http.Client{
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true},
		Timeout:   harness.HangTimeout,
	}
	page, err := browser.Get("http://shop/")
	must(t, err)
	must(t, page.Body.Close())

	if page.StatusCode != http.StatusOK {
		t.Errorf("the page has the status %d, want 200", page.StatusCode)
	}
}

// socketPath returns a path for a Unix socket. One in t.TempDir could exceed the limit of 108 bytes.
func socketPath(t *testing.T) string {
	dir, err := os.MkdirTemp("", "hosts")
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	return filepath.Join(dir, "web.sock")
}
