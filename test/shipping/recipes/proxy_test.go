//go:build linux && clients

package recipes

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

func TestHAProxy(t *testing.T) { testProxy(t, HAProxy) }
func TestCaddy(t *testing.T)   { testProxy(t, Caddy) }
func TestNginx(t *testing.T)   { testProxy(t, Nginx) }
func TestTraefik(t *testing.T) { testProxy(t, Traefik) }

// testProxy checks each requirement of "Reverse proxies" in docs/operate/server.md.
func testProxy(t *testing.T, p Proxy) {
	if p.IsOptionalAndMissing() {
		t.Skip(`Traefik is not installed; "tools/install traefik" installs it`)
	}
	s := startSite(t)
	proxy := s.startProxy(t, p)
	harness.Eventually(t, "the proxy is ready", func() bool {
		status, _ := s.send(t.Context(), "GET", "/readyz", "")
		return status == http.StatusOK
	})

	t.Run("names arrive unchanged", s.testNames)
	t.Run("a disconnected waiter leaves the queue", s.testDisconnect)
	t.Run("events are not buffered", s.testEvents)
	t.Run("HTTP2 is offered", s.testHTTP2)
	t.Run("many waiters leave room for other requests", s.testManyWaiters)
	t.Run("a holder and a standby survive the loss of a node", s.testFailover)

	for _, n := range s.nodes {
		n.KillAll()
	}
	key := harness.NewKey()
	if status, _ := s.send(t.Context(), "GET", "/releaseLock/db/"+key, ""); status < http.StatusInternalServerError {
		t.Errorf("without nodes, the proxy responds with %d", status)
	}
	proxy.KillAll()
	if strings.Contains(proxy.log.String(), key) {
		t.Error("the proxy has logged a lock key")
	}
}

// acquire takes a free lock, and returns the name that the server has seen.
func (s *site) acquire(t *testing.T, name string) string {
	t.Helper()
	var grant struct{ Name string }
	request := fmt.Sprintf(`{"key": %q, "ttl": 600}`, harness.NewKey())
	harness.Eventually(t, "a node responds", func() bool {
		status, body := s.send(t.Context(), "POST", "/v1/locks/"+url.PathEscape(name), request)
		if status >= http.StatusInternalServerError { // an election, on a busy machine
			return false
		}
		if status != http.StatusOK || json.Unmarshal([]byte(body), &grant) != nil {
			t.Fatalf("acquiring %q: %d %s", name, status, body)
		}
		return true
	})
	return grant.Name
}

// waitForLock sends a request that waits until ctx ends. Like a client, it retries after a server
// error, which an election or a late health check causes on a busy machine.
func (s *site) waitForLock(ctx context.Context, method, path, body string) {
	const backoff = 500 * time.Millisecond
	for ; ctx.Err() == nil; time.Sleep(backoff) {
		if status, _ := s.send(ctx, method, path, body); status < http.StatusInternalServerError {
			return
		}
	}
}

func (s *site) testNames(t *testing.T) {
	for _, name := range []string{"a/b", "a//b", "a/../b", "50% off?#;", "Zürich"} {
		if got := s.acquire(t, name); got != name {
			t.Errorf("asked for %q, and got %q", name, got)
		}
	}
}

// Terraform waits with one request and never renews, so a grant to a run that was killed would last
// for the whole TTL.
func (s *site) testDisconnect(t *testing.T) {
	s.acquire(t, "prod")
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	go s.waitForLock(ctx, "LOCK", "/terraform/prod?ttl=12h&wait=30m&auth="+apiKey, `{"ID": "5f0c2e0a-7a44-4d0b-9c55-0f6f6f1c2d3e"}`)
	s.awaitQueue(t, "prod", 1)
	disconnect()
	s.awaitQueue(t, "prod", 0)
}

func (s *site) testEvents(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	stream, err := s.open(ctx, "GET", "/v1/locks/watched/events", "")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stream.Body.Close() }()
	s.acquire(t, "watched")
	for lines := bufio.NewScanner(stream.Body); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "data:") && strings.Contains(lines.Text(), `"watched"`) {
			return
		}
	}
	t.Error("the stream ended without the event")
}

func (s *site) testHTTP2(t *testing.T) {
	config := s.http.Transport.(*http.Transport).TLSClientConfig.Clone()
	config.ServerName, config.NextProtos = host, []string{"h2", "http/1.1"}
	conn, err := tls.Dial("tcp", s.listen, config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if got := conn.ConnectionState().NegotiatedProtocol; got != "h2" {
		t.Errorf("the proxy chose the protocol %q", got)
	}
}

// Each of these waiters occupies two of the proxy's connections.
func (s *site) testManyWaiters(t *testing.T) {
	// HAProxy allows a health check one second for its TLS handshake, which competes with a batch's.
	const waiters, batch = 400, 10
	s.acquire(t, "popular")
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	for n := 1; n <= waiters; n++ {
		go s.waitForLock(ctx, "POST", "/v1/locks/popular", `{"wait": 600}`)
		if n%batch == 0 {
			s.awaitQueue(t, "popular", n)
		}
	}
	disconnect()
	s.awaitQueue(t, "popular", 0)
}

func (s *site) testFailover(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*hangTimeout)
	defer cancel()
	c, err := dd.New([]string{s.url}, dd.WithAPIKey(apiKey), dd.WithHTTPClient(s.http), dd.WithRetryTimeout(hangTimeout))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	holder, err := c.Lock(ctx, "leader", dd.TTL(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	standby := make(chan error, 1)
	go func() {
		lease, err := c.Lock(ctx, "leader")
		if err == nil {
			err = lease.Unlock(ctx)
		}
		standby <- err
	}()
	s.awaitQueue(t, "leader", 1)
	s.nodes[0].KillAll()
	if err := holder.Unlock(ctx); err != nil {
		t.Errorf("the holder: %v", err)
	}
	if err := <-standby; err != nil {
		t.Errorf("the standby: %v", err)
	}
}
