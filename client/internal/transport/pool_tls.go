package transport

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// An https endpoint is reached in two ways. A request on a pooled HTTP/1.1 connection costs both
// sides much less than one over HTTP/2, but it occupies the connection, and each connection costs a
// handshake. The pool is therefore limited. Requests that find it exhausted, and waiters from their
// second poll on, go through net/http and share HTTP/2 connections.
//
// The limit starts at baseTLSConns, and rises by one whenever a request that does not wait for a
// lock has overflowed. Busy callers thus soon have a connection each, while a burst of waiters,
// which would use theirs only once, causes few handshakes.
//
// The pool is only an optimization, so it must not make a request fail that net/http could have
// delivered. It therefore grows beyond one connection only while net/http has a working connection
// to fall back on. Otherwise a burst of requests could exhaust the server's connection limit, and
// leave no room for HTTP/2.

const (
	baseTLSConns     = 64
	maxTLSConns      = maxIdleConns
	handshakeTimeout = 10 * time.Second
	// poolPause is how long the pool is not used after the server has rejected its connections.
	poolPause = time.Minute
	// fallbackValidity is how long after a response net/http is assumed to keep its connection.
	fallbackValidity = 5 * time.Second
	// maxTurn is how long one request can keep others from opening an HTTP/2 connection.
	maxTurn = time.Second
)

// errUseNetHTTP means that the pool has no connection for a request.
var errUseNetHTTP = errors.New("no pooled connection is available")

// errPoolCannotGrow means that a new connection has failed, perhaps because the server is too full
// to say so, and that the request can be sent through net/http instead.
var errPoolCannotGrow = errors.New("cannot open another pooled connection")

// ErrConnectionLimit means that the server rejected a pooled connection, and that the request can be
// sent through net/http instead.
var ErrConnectionLimit = errors.New("the server has too many connections")

// poolTLS is the part of a pool that only https endpoints have.
type poolTLS struct {
	source     TLSSource
	serverName string

	open          atomic.Int32 // connections that are open or being opened
	extra         atomic.Int32 // how far the limit has risen above baseTLSConns
	pausedUntil   atomic.Pointer[time.Time]
	fallbackUntil atomic.Pointer[time.Time] // nil if net/http may have no connection

	// A turn holds a value while a request gets a connection from net/http. Renewals and releases
	// have their own, so that they never wait behind acquires.
	turn, urgentTurn chan struct{}
	onlyHTTP1        atomic.Bool // net/http's last connection did not negotiate HTTP/2
}

func newPoolTLS(source TLSSource, serverName string) *poolTLS {
	return &poolTLS{source: source, serverName: serverName, turn: make(chan struct{}, 1), urgentTurn: make(chan struct{}, 1)}
}

// accepts reports whether r should use a pooled connection.
func (t *poolTLS) accepts(r *Request) bool {
	return !r.Queued && !t.paused()
}

func (t *poolTLS) paused() bool { return isFuture(t.pausedUntil.Load()) }

// isPaused reports whether the server has recently rejected the pool's connections. p may be nil.
func (p *pool) isPaused() bool { return p != nil && p.tls != nil && p.tls.paused() }

// hasFallback reports whether net/http has recently had a working connection to the endpoint.
func (t *poolTLS) hasFallback() bool { return isFuture(t.fallbackUntil.Load()) }

func isFuture(t *time.Time) bool { return t != nil && time.Now().Before(*t) }

// noteFallback records that net/http has received a response to r.
func (p *pool) noteFallback(r *Request, resp *http.Response) {
	// A full server closes the connection, even after a renewal that it has served.
	if p == nil || p.tls == nil || resp.Close {
		return
	}
	t := p.tls
	t.fallbackUntil.Store(new(time.Now().Add(fallbackValidity)))
	extra := t.extra.Load()
	if limit := baseTLSConns + extra; !r.Waits && t.open.Load() >= limit && limit < maxTLSConns {
		t.extra.CompareAndSwap(extra, extra+1)
	}
}

// pause sends all requests through net/http for a while.
func (p *pool) pause() {
	p.tls.pausedUntil.Store(new(time.Now().Add(poolPause)))
	p.tls.extra.Store(0)
	p.closeIdle()
}

// yieldToFallback pauses the pool if resp rejects a connection for the server's limits, and
// net/http can take over. Without a fallback, the pool keeps its connections, because a full server
// would accept no others.
func (p *pool) yieldToFallback(resp *http.Response, body []byte) bool {
	// Only the server's own message proves that the request had no effect.
	if p.tls == nil || !p.tls.hasFallback() || !mayBeConnectionLimit(resp) || !bytes.Contains(body, []byte("raise --max-connections")) {
		return false
	}
	p.pause()
	return true
}

// mayBeConnectionLimit reports whether resp has the status and header with which the server rejects
// a connection that exceeds its limits.
func mayBeConnectionLimit(resp *http.Response) bool {
	return resp.Close && (resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable)
}

// connectTLS opens a connection, or returns errUseNetHTTP or errPoolCannotGrow.
func (p *pool) connectTLS(ctx context.Context) (*Conn, error) {
	hasFallback := p.tls.hasFallback()
	if n := p.tls.open.Add(1); n > baseTLSConns+p.tls.extra.Load() || (n > 1 && !hasFallback) {
		p.tls.open.Add(-1)
		return nil, errUseNetHTTP
	}
	c, err := p.open(ctx, p.handshake)
	if err != nil && ctx.Err() == nil && hasFallback { // if the fallback fails too, net/http reports the cause
		return nil, errPoolCannotGrow
	}
	return c, err
}

// handshake opens a connection that has already been counted as open.
func (p *pool) handshake(ctx context.Context) (*Conn, error) {
	c, err := p.connect(ctx)
	if err != nil {
		p.tls.open.Add(-1)
		return nil, err
	}
	c.config = p.tls.source()
	config := cmp.Or(c.config.Clone(), &tls.Config{})
	config.ServerName, config.NextProtos = cmp.Or(config.ServerName, p.tls.serverName), []string{"http/1.1"}
	secure := tls.Client(c.socket, config)
	c.conn = secure
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err = secure.HandshakeContext(ctx); err == nil {
		return c, nil
	}
	c.Close()
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(e.RecordHeader[:]) == "HTTP/" {
		return nil, http.ErrSchemeMismatch
	}
	if strings.HasSuffix(err.Error(), NoProtocolAlert) { // the server may speak only HTTP/2
		p.pause()
		return nil, errUseNetHTTP
	}
	return nil, err
}

// takeTurn lets requests get their HTTP/2 connection one at a time. Otherwise net/http would dial
// for every request that finds no free stream, and a burst of waiters would cost a handshake each.
// The caller must send r with the returned context, and then call end.
func (p *pool) takeTurn(ctx context.Context, r *Request) (_ context.Context, end func()) {
	if p == nil || p.tls == nil {
		return ctx, func() {}
	}
	t, turn := p.tls, p.tls.turn
	if r.Urgent {
		turn = t.urgentTurn
	}
	end = func() {}
	if !t.onlyHTTP1.Load() {
		select {
		case turn <- struct{}{}:
			pass := sync.OnceFunc(func() { <-turn })
			timer := time.AfterFunc(maxTurn, pass)
			end = func() {
				timer.Stop()
				pass()
			}
			if t.onlyHTTP1.Load() { // found out during the wait; there is no connection to share
				end()
			}
		case <-ctx.Done():
		}
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		if secure, ok := got.Conn.(*tls.Conn); ok {
			t.onlyHTTP1.Store(secure.ConnectionState().NegotiatedProtocol != "h2")
		}
		end()
	}}), end
}

// TLSSource returns the TLS configuration for new connections, or nil for the defaults. It returns
// the same pointer until a file changes, and the configuration must not be modified.
//
// Connections that were opened with an earlier client certificate must not get new requests. The
// server rejects a request once its connection's client certificate has expired.
type TLSSource func() *tls.Config

// sameClientCertificate compares two configurations from one source. A change of the CAs alone is
// no reason to close a connection: if the server does not have its new certificate yet, that
// connection is the only way to renew a lease.
func sameClientCertificate(a, b *tls.Config) bool {
	return a == b || slices.EqualFunc(a.Certificates, b.Certificates, func(x, y tls.Certificate) bool {
		return slices.EqualFunc(x.Certificate, y.Certificate, bytes.Equal)
	})
}

// NoProtocolAlert ends the error from crypto/tls when the server speaks none of the offered
// protocols.
const NoProtocolAlert = "tls: no application protocol"
