//go:build linux && clients

package protocols

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/document"
	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

// TestHAProxyChecks runs the shipped configuration, whose checks must pass on every node, and fail
// on one that has lost its quorum.
func TestHAProxyChecks(t *testing.T) {
	prereq.Tool(t, "haproxy")
	shipped, err := os.ReadFile(filepath.Join(document.Root, "deploy/proxy/haproxy-tcp.cfg"))
	if err != nil {
		t.Fatal(err)
	}
	nodes, proxy, dir := startNodes(t, "--api-key", apiKey), loopback(51), t.TempDir()
	names := []string{"bind :", "bind " + proxy + ":"}
	for _, n := range nodes {
		names = append(names, n.name+".example.com", n.host)
	}
	file, stats := filepath.Join(dir, "haproxy.cfg"), filepath.Join(dir, "stats")
	config := "global\n  stats socket " + stats + "\n" + strings.NewReplacer(names...).Replace(string(shipped))
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	haproxy := launch(t, "env", "DOUBLEDUTCH_API_KEY="+apiKey, "haproxy", "-db", "-f", file)

	haproxy.await(t, func() error { return countServers(stats, ",L7OK,", 6) })
	w := dialRedis(t, proxy, "2")
	w.expect("+OK", "AUTH", apiKey)
	w.expect("+OK", "SET", "a", "1", "NX", "PX", "60000")

	nodes[1].KillAll()
	nodes[2].KillAll()
	haproxy.await(t, func() error { return countServers(stats, ",DOWN,", 6) })
}

// countServers returns an error unless want servers have text in their line of HAProxy's statistics.
func countServers(socket, text string, want int) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "show stat -1 4 -1\n"); err != nil { // 4 selects servers
		return err
	}
	stats, err := io.ReadAll(conn)
	if got := strings.Count(string(stats), text); err == nil && got != want {
		return fmt.Errorf("got %d servers with %s, want %d:\n%s", got, text, want, stats)
	}
	return err
}
