//go:build linux && clients

package recipes

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

const (
	// host is the name in the configurations. It is never resolved.
	host   = "locks.example.com"
	apiKey = "the-api-key-of-the-proxy-tests"
)

// A site is a three-node cluster with TLS, and a client that reaches it through a proxy.
type site struct {
	dir       string // stands for /etc/doubledutch
	nodes     []process
	addresses []string // of the nodes
	redis     []string // of the nodes
	mysql     []string // of the nodes
	health    []string // of the nodes
	peers     []string // of the nodes
	listen    string   // of the proxy
	url       string   // of the proxy
	http      *http.Client
}

func startSite(t *testing.T) *site {
	t.Helper()
	free := harness.FreeAddresses(16)
	s := &site{dir: t.TempDir(), addresses: free[:3], listen: free[3], redis: free[7:10], mysql: free[10:13], health: free[13:]}
	s.url = "https://" + host + s.port()
	s.peers = free[4:7]
	s.writeCertificates(t)
	for i := range s.addresses {
		s.nodes = append(s.nodes, s.startNode(t, i))
	}
	for i := range s.nodes {
		s.awaitNode(t, i)
	}

	roots, err := values.ReadCertPool(s.path("ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	s.http = &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, s.listen)
		},
	}}
	t.Cleanup(s.http.CloseIdleConnections)
	return s
}

// startNode starts the node with index i, and does not wait for it.
func (s *site) startNode(t *testing.T, i int) process {
	t.Helper()
	name := fmt.Sprint("n", i+1)
	return start(t, []string{"DOUBLEDUTCH_API_KEY=" + apiKey}, program, "serve", "--terraform",
		"--name", name, "--data-dir", s.path(name), "--listen", s.addresses[i], "--redis-listen", s.redis[i], "--mysql-listen", s.mysql[i],
		"--health-listen", s.health[i], "--tls-cert", s.path("proxy.pem"), "--tls-key", s.path("proxy.pem.key"),
		"--cluster-listen", s.peers[i], "--cluster", fmt.Sprintf("n1=%s,n2=%s,n3=%s", s.peers[0], s.peers[1], s.peers[2]))
}

func (s *site) awaitNode(t *testing.T, i int) {
	t.Helper()
	harness.Eventually(t, "a node is ready", func() bool { return strings.Contains(s.nodes[i].log.String(), "serves on") })
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

// port returns the proxy's port, with its colon.
func (s *site) port() string { return s.listen[strings.LastIndex(s.listen, ":"):] }

// checkPort returns HAProxy's option for the health port of the node with index i.
func (s *site) checkPort(i int) string {
	_, port, _ := net.SplitHostPort(s.health[i])
	return " port " + port
}

// startProxy starts a proxy with the site's addresses and paths.
func (s *site) startProxy(t *testing.T, p Proxy, moreEdits ...string) process {
	t.Helper()
	edits := map[Proxy][]string{
		HAProxy: {"bind :443", "bind " + s.listen},
		Caddy:   {":443 {", s.port() + " {\n\tbind " + strings.TrimSuffix(s.listen, s.port())},
		Nginx:   {"listen 443", "listen " + s.listen},
	}[p]
	edits = append(edits, "/etc/doubledutch", s.dir)
	for i, address := range s.addresses {
		if p == HAProxy {
			address += s.checkPort(i)
		}
		edits = append(edits, fmt.Sprintf("10.0.0.%d:7333", i+1), address)
	}
	c := p.Command(t, s.dir, s.listen, append(edits, moreEdits...)...)
	return start(t, c.Env, c.Argv...)
}

// open sends a request through the proxy, as the console would.
func (s *site) open(ctx context.Context, method, path, body string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, s.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+apiKey)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Origin", s.url)
	return s.http.Do(r)
}

// send returns the status and the body of a response. The status is 0 if the request failed.
func (s *site) send(ctx context.Context, method, path, body string) (int, string) {
	response, err := s.open(ctx, method, path, body)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

// awaitQueue waits until a lock has n waiters.
func (s *site) awaitQueue(t *testing.T, name string, n int) {
	t.Helper()
	harness.Eventually(t, fmt.Sprintf("%s has %d waiters", name, n), func() bool {
		var lock struct {
			QueueLength int `json:"queue_length"`
		}
		status, body := s.send(t.Context(), "GET", "/v1/locks/"+name, "")
		return status == http.StatusOK && json.Unmarshal([]byte(body), &lock) == nil && lock.QueueLength == n
	})
}
