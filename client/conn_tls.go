package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// An https endpoint is reached in two ways. A request on a pooled HTTP/1.1 connection costs both
// sides much less than one over HTTP/2, but it occupies the connection, and each connection costs a
// handshake. The pool is therefore limited to maxTLSConns. Requests that find it exhausted, and
// waiters from their second poll on, go through net/http and share HTTP/2 connections.

const (
	maxTLSConns      = maxIdleConns
	handshakeTimeout = 10 * time.Second
	// poolPause is how long the pool is not used after the server has rejected its connections.
	poolPause = time.Minute
	// maxTurn is how long one request can keep others from opening an HTTP/2 connection.
	maxTurn = time.Second
)

// errUseNetHTTP means that the pool has no connection for a request.
var errUseNetHTTP = errors.New("no pooled connection is available")

// poolTLS is the part of a connPool that only https endpoints have.
type poolTLS struct {
	source     tlsSource
	serverName string

	open        atomic.Int32 // connections that are open or being opened
	pausedUntil atomic.Pointer[time.Time]

	ctx    context.Context //nolint:containedctx // bounds the lifetime of this value
	cancel context.CancelFunc
	dials  sync.WaitGroup

	turn      chan struct{} // holds a value while a request gets a connection from net/http
	onlyHTTP1 atomic.Bool   // net/http's last connection did not negotiate HTTP/2
}

func newPoolTLS(source tlsSource, serverName string) *poolTLS {
	t := &poolTLS{source: source, serverName: serverName, turn: make(chan struct{}, 1)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// accepts reports whether r should use a pooled connection.
func (t *poolTLS) accepts(r *request) bool {
	queued := r.serverWait > 0 && r.waits != nil && r.waits.isQueued()
	return !queued && !t.paused()
}

func (t *poolTLS) paused() bool {
	until := t.pausedUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// pause sends all requests through net/http for a while.
func (p *connPool) pause() {
	p.tls.pausedUntil.Store(new(time.Now().Add(poolPause)))
	p.dropIdle()
}

// isConnectionLimit reports whether resp may be the server's response to a connection that exceeds
// its limits. HTTP/2 needs fewer connections, so it may still get through.
func isConnectionLimit(resp *http.Response) bool {
	return resp.Close && (resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable)
}

// connectTLS opens a connection, or returns errUseNetHTTP. If ctx ends first, the connection is
// still completed and pooled. Otherwise a caller whose deadlines are shorter than a handshake would
// never get one.
func (p *connPool) connectTLS(ctx context.Context) (*httpConn, error) {
	if p.tls.open.Add(1) > maxTLSConns {
		p.tls.open.Add(-1)
		return nil, errUseNetHTTP
	}
	var c *httpConn
	done := make(chan error)
	p.tls.dials.Go(func() {
		var err error
		c, err = p.handshake()
		select {
		case done <- err:
		case <-ctx.Done():
			if err == nil {
				p.put(c)
			}
		}
	})
	select {
	case err := <-done:
		return c, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// handshake opens a connection that has already been counted as open.
func (p *connPool) handshake() (*httpConn, error) {
	c, err := p.connect(p.tls.ctx)
	if err != nil {
		p.tls.open.Add(-1)
		return nil, err
	}
	c.config = p.tls.source()
	config := cmp.Or(c.config.Clone(), &tls.Config{})
	config.ServerName, config.NextProtos = cmp.Or(config.ServerName, p.tls.serverName), []string{"http/1.1"}
	secure := tls.Client(c.socket, config)
	c.conn = secure
	ctx, cancel := context.WithTimeout(p.tls.ctx, handshakeTimeout)
	defer cancel()
	if err = secure.HandshakeContext(ctx); err == nil {
		return c, nil
	}
	c.close()
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(e.RecordHeader[:]) == "HTTP/" {
		return nil, http.ErrSchemeMismatch
	}
	if strings.HasSuffix(err.Error(), noProtocolAlert) { // the server may speak only HTTP/2
		p.pause()
		return nil, errUseNetHTTP
	}
	return nil, err
}

// takeTurn lets requests get their HTTP/2 connection one at a time. Otherwise net/http would dial
// for every request that finds no free stream, and a burst of waiters would cost a handshake each.
// The caller must send its request with the returned context, and then call end.
func (p *connPool) takeTurn(ctx context.Context) (_ context.Context, end func()) {
	if p == nil || p.tls == nil {
		return ctx, func() {}
	}
	t := p.tls
	end = func() {}
	if !t.onlyHTTP1.Load() {
		select {
		case t.turn <- struct{}{}:
			pass := sync.OnceFunc(func() { <-t.turn })
			timer := time.AfterFunc(maxTurn, pass)
			end = func() {
				timer.Stop()
				pass()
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
