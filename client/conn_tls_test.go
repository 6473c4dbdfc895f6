package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// tlsServer is an https server that counts its connections.
type tlsServer struct {
	*httptest.Server
	connections atomic.Int64
}

// startTLS starts a server whose certificate is valid for 127.0.0.1 and example.com.
func startTLS(t *testing.T, handle http.HandlerFunc, config *tls.Config) *tlsServer {
	t.Helper()
	if !canProbe {
		t.Skip("this system has no connection pool")
	}
	s := &tlsServer{Server: httptest.NewUnstartedServer(handle)}
	s.TLS, s.Config.ErrorLog = config, log.New(io.Discard, "", 0)
	s.Config.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: 128} // as the real server
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			s.connections.Add(1)
		}
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

func bothProtocols() *tls.Config { return &tls.Config{NextProtos: []string{"h2", "http/1.1"}} }

func (s *tlsServer) trust() *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	return &tls.Config{RootCAs: roots}
}

func (s *tlsServer) client(t *testing.T, config *tls.Config) *Client {
	t.Helper()
	return clientFor(t, []Option{WithTLSConfig(config), WithTryTimeout(time.Hour)}, s.Server)
}

func echoProtocol(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) }

// fetch sends r once as a GET, and returns the response body or the error's text.
func fetch(ctx context.Context, c *Client, r request) string {
	r.method, r.path, r.retryTimeout, r.once = http.MethodGet, "/x", -1, true
	res := c.do(ctx, &r, nil)
	if res.response == nil {
		return res.asError().Error()
	}
	return string(res.response.body)
}

func wantFetch(t *testing.T, c *Client, r request, want string) {
	t.Helper()
	if got := fetch(t.Context(), c, r); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Requests use one pooled connection, except for a waiter's later polls.
func TestHTTPSUsesThePool(t *testing.T) {
	s := startTLS(t, echoProtocol, bothProtocols())
	c := s.client(t, s.trust())
	for polls, want := range []string{"HTTP/1.1", "HTTP/2.0", "HTTP/2.0"} {
		wantFetch(t, c, request{serverWait: time.Second, waits: &waitState{wait: -1, n: polls}}, want)
		wantFetch(t, c, request{}, "HTTP/1.1")
		c.balancer.endpoints[0].conns.idle[0].since = time.Time{} // force a health probe
	}
	if n := s.connections.Load(); n != 2 {
		t.Errorf("got %d connections, want 2", n)
	}
}

func TestFollowerIsRecognizedOnEveryPath(t *testing.T) {
	s := startTLS(t, func(w http.ResponseWriter, r *http.Request) {
		if role := r.URL.Query().Get("role"); role != "" {
			w.Header()["cluster-role"] = []string{role} // as a proxy may spell it
		}
		if r.URL.Query().Has("held") {
			w.WriteHeader(http.StatusConflict)
		}
	}, bothProtocols())
	c := s.client(t, s.trust())
	for protocol, r := range byProtocol {
		for _, query := range []string{"role=follower", "", "held&role=follower", "held", "role=other"} {
			r.method, r.path, r.query = http.MethodGet, "/x", query
			a := c.newAttempt(c.balancer.endpoints[0])
			if got := c.try(t.Context(), &r, a); got.err != nil || a.atFollower != strings.HasSuffix(query, "follower") {
				t.Errorf("%s, %q: got atFollower %v and error %v", protocol, query, a.atFollower, got.err)
			}
		}
	}
}

// Closed connections do not count against the size of the pool.
func TestTLSPoolReplacesConnections(t *testing.T) {
	s := startTLS(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		echoProtocol(w, r)
	}, bothProtocols())
	c := s.client(t, s.trust())
	for range baseTLSConns + 1 {
		wantFetch(t, c, request{}, "HTTP/1.1")
	}
}

func TestManyWaitersNeedFewHandshakes(t *testing.T) {
	const waiters = 1000
	var arrived, finished sync.WaitGroup
	arrived.Add(waiters)
	s := startTLS(t, func(w http.ResponseWriter, r *http.Request) {
		arrived.Done()
		arrived.Wait()
		echoProtocol(w, r)
	}, bothProtocols())
	c := s.client(t, s.trust())
	for range waiters {
		finished.Go(func() { wantFetch(t, c, request{serverWait: time.Hour}, "HTTP/") })
	}
	finished.Wait()
	// HTTP/2 needs eight connections. Each stall of this machine for maxTurn can add one.
	if n := s.connections.Load(); n > 2*baseTLSConns {
		t.Errorf("%d waiters opened %d connections", waiters, n)
	}
}

// Without HTTP/2, each request beyond the pool still gets a connection.
func TestManyWaitersWithoutHTTP2(t *testing.T) {
	const waiters = baseTLSConns + 5
	var arrived, finished sync.WaitGroup
	arrived.Add(waiters)
	s := startTLS(t, func(w http.ResponseWriter, r *http.Request) {
		arrived.Done()
		arrived.Wait()
		echoProtocol(w, r)
	}, nil)
	c := s.client(t, s.trust())
	for range waiters {
		finished.Go(func() { wantFetch(t, c, request{serverWait: time.Hour}, "HTTP/1.1") })
	}
	finished.Wait()
}

// Once the endpoint turns out to lack HTTP/2, the requests that wait for their turn dial at once.
func TestTurnsEndWithoutHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &connPool{tls: newPoolTLS(nil, "")}
		first, _ := p.takeTurn(t.Context(), &request{})
		var others sync.WaitGroup
		for range 10 {
			others.Go(func() { p.takeTurn(t.Context(), &request{}) })
		}
		synctest.Wait()
		start := time.Now()
		httptrace.ContextClientTrace(first).GotConn(httptrace.GotConnInfo{Conn: tls.Client(nil, &tls.Config{})})
		if others.Wait(); time.Since(start) != 0 {
			t.Errorf("the last request waited for %v", time.Since(start))
		}
	})
}

// Acquires whose dials hang do not delay a renewal.
func TestRenewalDoesNotWaitForTheTurnsOfAcquires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &connPool{tls: newPoolTLS(nil, "")}
		var acquires sync.WaitGroup
		defer acquires.Wait()
		var served atomic.Int64
		for range 10 {
			acquires.Go(func() {
				p.takeTurn(t.Context(), &request{serverWait: time.Second})
				served.Add(1)
			})
		}
		synctest.Wait()
		_, end := p.takeTurn(t.Context(), &request{until: never})
		if end(); served.Load() != 1 {
			t.Errorf("the renewal waited for %d acquires", served.Load()-1)
		}
	})
}

// A renewal gets through while acquires occupy the pool and all streams of an HTTP/2 connection.
func TestRenewalPassesBlockedAcquires(t *testing.T) {
	const acquires = baseTLSConns + 128
	var arrived, finished sync.WaitGroup
	arrived.Add(acquires)
	renewed := make(chan struct{})
	s := startTLS(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "acquire" {
			arrived.Done()
			<-renewed
		}
		echoProtocol(w, r)
	}, bothProtocols())
	c := s.client(t, s.trust())
	wantFetch(t, c, byProtocol["HTTP/2.0"], "HTTP/2.0")
	keepFallback(c)
	for range acquires {
		finished.Go(func() { wantFetch(t, c, request{query: "acquire", serverWait: time.Hour}, "HTTP/") })
	}
	arrived.Wait()
	wantFetch(t, c, request{until: c.clock.now().add(time.Hour)}, "HTTP/2.0")
	close(renewed)
	finished.Wait()
}

// Requests that overflow a full pool make it grow up to a limit, unless they wait for a lock.
func TestPoolGrowsWithBusyCallers(t *testing.T) {
	s := startTLS(t, echoProtocol, bothProtocols())
	c := s.client(t, s.trust())
	pool := c.balancer.endpoints[0].conns
	pool.tls.open.Store(baseTLSConns) // as if other requests were using them
	for range 2 {
		wantFetch(t, c, request{serverWait: time.Second}, "HTTP/2.0")
	}
	for range 2 {
		wantFetch(t, c, request{}, "HTTP/2.0")
		keepFallback(c)
		wantFetch(t, c, request{}, "HTTP/1.1")
		defer holdPool(t, c)()
	}

	pool.tls.open.Store(maxTLSConns)
	pool.tls.extra.Store(maxTLSConns - baseTLSConns)
	for range 2 {
		wantFetch(t, c, request{}, "HTTP/2.0")
	}
	if n := s.connections.Load(); n != 3 {
		t.Errorf("got %d connections, want one for HTTP/2 and two for the pool", n)
	}
}

func TestPoolAppliesTheTLSConfig(t *testing.T) {
	server := bothProtocols()
	server.ClientAuth = tls.RequestClientCert
	s := startTLS(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%s %q %x %d", r.Proto, r.TLS.ServerName, r.TLS.Version, len(r.TLS.PeerCertificates))
	}, server)
	for want, change := range map[string]func(*tls.Config){
		`HTTP/1.1 "" 304 0`:            func(*tls.Config) {},
		`HTTP/1.1 "example.com" 304 0`: func(c *tls.Config) { c.ServerName = "example.com" },
		`HTTP/1.1 "" 303 0`:            func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 },
		`HTTP/1.1 "" 304 1`:            func(c *tls.Config) { c.Certificates = s.TLS.Certificates },
		`HTTP/2.0 "" 304 0`:            func(c *tls.Config) { c.NextProtos = []string{"h2"} },
		"cannot verify":                func(c *tls.Config) { c.RootCAs = x509.NewCertPool() },
		"not other.test":               func(c *tls.Config) { c.ServerName = "other.test" },
		"not pinned": func(c *tls.Config) {
			c.VerifyConnection = func(tls.ConnectionState) error { return errors.New("not pinned") }
		},
	} {
		config := s.trust()
		change(config)
		wantFetch(t, s.client(t, config), request{}, want)
	}
}

// The proxy is the only way to the endpoint, so the pool must leave it alone. Nothing is dialed.
func TestPoolIsNotUsedWithAProxy(t *testing.T) {
	if !canProbe {
		t.Skip("this system has no connection pool")
	}
	proxyFor := func(r *http.Request) (*url.URL, error) {
		if r.URL.Scheme == "https" && r.URL.Host == "far.test" {
			return url.Parse("http://proxy.test")
		}
		return nil, nil
	}
	for base, want := range map[string]bool{"https://far.test": false, "https://near.test": true} {
		p := newConnPool(base, new(config).tlsSource(), proxyFor)
		if got := p.canSend(&request{path: "/x"}, ""); got != want || !strings.HasSuffix(p.address, ".test:443") {
			t.Errorf("%s: canSend is %v for the address %s", base, got, p.address)
		}
		p.end()
	}
}

func TestServerWithOnlyHTTP2(t *testing.T) {
	var s *tlsServer
	server := bothProtocols()
	// crypto/tls lets an HTTP/1.1 client through if it offers only h2, so the test hides h2 from it.
	server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, "h2") {
			return nil, nil
		}
		return &tls.Config{Certificates: s.TLS.Certificates, NextProtos: []string{"other"}}, nil
	}
	s = startTLS(t, echoProtocol, server)
	c := s.client(t, s.trust())
	wantFetch(t, c, request{}, "HTTP/2.0")
	wantFetch(t, c, request{}, "HTTP/2.0")
	if n := s.connections.Load(); n != 2 {
		t.Errorf("got %d connections, want 2", n)
	}
}

func TestWrongPortIsExplained(t *testing.T) {
	peer := startTLS(t, echoProtocol, &tls.Config{NextProtos: []string{"doubledutch-peer"}})
	wantFetch(t, peer.client(t, peer.trust()), request{}, "use the node's client port")

	s, _ := countingServer(t, echoProtocol)
	s.URL = strings.Replace(s.URL, "http:", "https:", 1)
	wantFetch(t, clientFor(t, nil, s), request{}, "does not speak HTTPS")
}

// holdPool occupies the pool's idle connection until release is called.
func holdPool(t *testing.T, c *Client) (release func()) {
	t.Helper()
	pool := c.balancer.endpoints[0].conns
	conn := pool.getIdle()
	if conn == nil {
		t.Fatal("the pool has no idle connection")
	}
	return func() { pool.put(conn) }
}

// keepFallback extends a fallback that is valid, so that the test does not depend on the time.
func keepFallback(c *Client) {
	if pool := c.balancer.endpoints[0].conns.tls; pool.fallbackUntil.Load() != nil {
		pool.fallbackUntil.Store(new(time.Now().Add(time.Hour)))
	}
}

// limitedServer rejects the connections beyond the first few in the two ways that the real server
// does: with a response over HTTP/1.1, or silently.
func limitedServer(t *testing.T, most int64, silently bool) *tlsServer {
	var s *tlsServer
	var handshakes atomic.Int64
	server := bothProtocols()
	server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		switch {
		case handshakes.Add(1) <= most:
			return nil, nil
		case silently:
			return nil, hello.Conn.Close()
		}
		return &tls.Config{Certificates: s.TLS.Certificates}, nil
	}
	s = startTLS(t, func(w http.ResponseWriter, r *http.Request) {
		if r.TLS.NegotiatedProtocol == "" {
			w.Header().Set("Connection", "close")
			http.Error(w, "The server has too many connections. Retry later, or raise --max-connections.", http.StatusServiceUnavailable)
			return
		}
		echoProtocol(w, r)
	}, server)
	return s
}

// The pool grows only once there is an HTTP/2 connection, which takes the requests whose pooled
// connection is rejected. A leader that rejects connections is no longer preferred.
func TestPoolGrowthDoesNotFailRequests(t *testing.T) {
	for _, silently := range []bool{false, true} {
		s := limitedServer(t, 3, silently)
		c := s.client(t, s.trust())
		wantFetch(t, c, request{}, "HTTP/1.1")
		defer holdPool(t, c)()
		wantFetch(t, c, request{}, "HTTP/2.0")
		keepFallback(c)
		wantFetch(t, c, request{}, "HTTP/1.1")
		defer holdPool(t, c)()
		c.balancer.leader.Store(c.balancer.endpoints[0])
		wantFetch(t, c, request{}, "HTTP/2.0")
		if c.balancer.leader.Load() != nil {
			t.Errorf("rejected silently: %v, but the leader is still preferred", silently)
		}
		if paused := c.balancer.endpoints[0].conns.tls.paused(); paused == silently {
			t.Errorf("rejected silently: %v, paused: %v", silently, paused)
		}
	}
}

// A client whose further connections are rejected keeps the one that renews its leases.
func TestFullServerLeavesTheOpenConnection(t *testing.T) {
	for _, silently := range []bool{false, true} {
		s, rejected := limitedServer(t, 1, silently), "too many connections"
		if silently {
			rejected = "lost the connection"
		}
		c := s.client(t, s.trust())
		wantFetch(t, c, request{}, "HTTP/1.1")
		release := holdPool(t, c)
		wantFetch(t, c, request{}, rejected)
		release()
		wantFetch(t, c, byProtocol["HTTP/2.0"], rejected)
		wantFetch(t, c, request{}, "HTTP/1.1")
	}
}

// A full server serves a renewal, and closes its connection. The pool must not rely on that one.
func TestClosedConnectionIsNoFallback(t *testing.T) {
	s := startTLS(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		echoProtocol(w, r)
	}, &tls.Config{NextProtos: []string{"http/1.1"}})
	c := s.client(t, s.trust())
	wantFetch(t, c, byProtocol["HTTP/2.0"], "HTTP/1.1")
	if c.balancer.endpoints[0].conns.tls.fallbackUntil.Load() != nil {
		t.Error("the pool counts on a connection that is closed")
	}
}

// A handshake outlives the request that started it, but not the client.
func TestCancelledRequestLeavesItsHandshakeRunning(t *testing.T) {
	started, proceed := make(chan struct{}), make(chan struct{})
	server := bothProtocols()
	server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		started <- struct{}{}
		<-proceed
		return nil, nil
	}
	s := startTLS(t, echoProtocol, server)
	defer close(proceed)
	abandonHandshake := func() *Client {
		c := s.client(t, s.trust())
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			<-started
			cancel()
		}()
		if res := c.do(ctx, &request{method: http.MethodPost, path: "/x", retryTimeout: -1}, nil); !res.ended || res.maybeApplied {
			t.Errorf("got %+v, want a cancelled request that was not sent", res)
		}
		return c
	}
	pool := abandonHandshake().balancer.endpoints[0].conns
	proceed <- struct{}{}
	if pool.dials.Wait(); len(pool.idle) != 1 {
		t.Errorf("the pool has %d connections, want 1", len(pool.idle))
	}
	c := abandonHandshake()
	if err := c.Close(); err != nil || c.balancer.endpoints[0].conns.tls.open.Load() != 0 {
		t.Errorf("Close left the handshake running: %v", err)
	}
}
