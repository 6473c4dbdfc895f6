//go:build linux && clients

package protocols

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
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

	"github.com/doubledutch-lock/doubledutch/test/support/document"
)

// secureCluster is a cluster whose clients need TLS and an access token.
type secureCluster struct {
	t            *testing.T
	nodes        []*node
	balancerHost string // a further host in the nodes' certificate
	caFile       string
	tls          *tls.Config
	secret       string // of an access token that may lock app/*
}

func startSecureCluster(t *testing.T, delay time.Duration, flags ...string) *secureCluster {
	t.Helper()
	certs := t.TempDir()
	c := &secureCluster{t: t, balancerHost: loopback(24), caFile: filepath.Join(certs, "ca.pem"), tls: &tls.Config{RootCAs: x509.NewCertPool()}}
	c.cli("cluster", "certs", certs, "all", "--host", strings.Join([]string{loopback(21), loopback(22), loopback(23), c.balancerHost}, ","))
	if ca, err := os.ReadFile(c.caFile); err != nil || !c.tls.RootCAs.AppendCertsFromPEM(ca) {
		t.Fatalf("reading the CA: %v", err)
	}
	c.nodes = launchNodes(t, delay, append(flags, "--api-key", apiKey, "--tls-cert", filepath.Join(certs, "all.pem"), "--tls-key", filepath.Join(certs, "all-key.pem"))...)
	for _, n := range c.nodes {
		n.await(t, c.isReady(n))
	}
	c.nodes[0].await(t, func() error {
		if status := c.status(); status.Level <= 1 { // a new cluster then goes straight to its newest version
			return fmt.Errorf("the status is %+v", status)
		}
		return nil
	})
	lines := strings.Fields(c.cli("token", "create", "app", "--allow", "lock:app/*", "--server", "https://"+addressOf(c.nodes[0].host, "HTTP"), "--ca-cert", c.caFile))
	c.secret = lines[len(lines)-1]
	return c
}

// cli runs the CLI with the API key, and returns its standard output.
func (c *secureCluster) cli(args ...string) string {
	c.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(c.t.Context(), program, args...)
	cmd.Env, cmd.Stderr = append(document.Environment(), "DOUBLEDUTCH_API_KEY="+apiKey), &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%v: %v: %s", args, err, &stderr)
	}
	return string(out)
}

// get returns the status and the body of a response, or the error.
func (c *secureCluster) get(n *node, path string) string {
	request, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "https://"+addressOf(n.host, "HTTP")+path, nil)
	if err != nil {
		return err.Error()
	}
	request.Header.Set("Authorization", "Bearer "+apiKey)
	reply, err := (&http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = reply.Body.Close() }()
	body, err := io.ReadAll(reply.Body)
	if err != nil {
		return err.Error()
	}
	return reply.Status + "\n" + string(body)
}

func (c *secureCluster) isReady(n *node) func() error {
	return func() error { return expectIn(c.get(n, "/readyz"), "200 OK") }
}

type clusterStatus struct {
	Leader string
	Level  int
}

func (c *secureCluster) status() (status clusterStatus) {
	c.t.Helper()
	code, body, _ := strings.Cut(c.get(c.nodes[0], "/v1/cluster"), "\n")
	if err := json.Unmarshal([]byte(body), &status); err != nil {
		c.t.Fatalf("%s: %v", code, err)
	}
	return status
}

// roles returns the leader and one of its followers.
func (c *secureCluster) roles() (leader, follower *node) {
	c.t.Helper()
	name := c.status().Leader
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == name })
	if i < 0 {
		c.t.Fatalf("unknown leader %q", name)
	}
	return c.nodes[i], c.nodes[(i+1)%len(c.nodes)]
}

func (c *secureCluster) signal(n *node, signal syscall.Signal) {
	c.t.Helper()
	if err := n.Signal(signal); err != nil {
		c.t.Fatal(err)
	}
}

// dial connects to a node's Redis port with the access token.
func (c *secureCluster) dial(n *node) *respConn {
	c.t.Helper()
	conn, err := tls.Dial("tcp", addressOf(n.host, "Redis"), c.tls)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = conn.Close() })
	w := &respConn{c.t, conn, bufio.NewReader(conn)}
	w.expect("+OK", "AUTH", c.secret)
	return w
}
