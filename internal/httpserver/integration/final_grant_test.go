package integration_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// A client may act on any part of a response, such as its status. So wherever it stops reading, and
// whether or not the server's write fails, it must keep the lock.
func TestStartedResponseIsFinal(t *testing.T) {
	for _, transport := range []string{"tcp", "tls", "unbuffered"} {
		for _, http2 := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,http2=%v", transport, http2), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					srv, _ := openFor(t, transport == "tls")
					dial, scheme := srv.Dial, "http"
					switch transport {
					case "tls":
						scheme = "https"
					case "unbuffered":
						dial = serveOverPipes(t, srv.Server)
					}
					for n, complete := 1, false; !complete; n++ {
						conn := &impatientConn{Conn: dial()}
						srv.UseBackend(&leavesAfterGrant{srv.Backend, func() {
							synctest.Wait() // until the client has read all that precedes the response
							conn.remaining.Store(int64(n))
						}})
						complete = get(conn, http2, fmt.Sprint(scheme, "://localhost/getLock/", n))
						synctest.Wait()
						srv.Await(fmt.Sprint("the lease of a client that read ", n, " bytes"), func(tb *locktable.Table) bool {
							return tb.Stats().Held == n
						})
					}
				})
			})
		}
	}
}

// get sends a request over conn, closes conn, and reports whether the whole response arrived.
func get(conn net.Conn, http2 bool, url string) (complete bool) {
	defer func() { _ = conn.Close() }()
	var protocols http.Protocols
	protocols.SetHTTP1(!http2)
	protocols.SetHTTP2(http2)
	protocols.SetUnencryptedHTTP2(http2)
	client := http.Client{Transport: &http.Transport{
		Protocols:       &protocols,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext:     func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}}
	res, err := client.Get(url)
	if err != nil {
		return false
	}
	defer func() { _ = res.Body.Close() }()
	_, err = io.ReadAll(res.Body)
	return err == nil
}

// impatientConn closes itself after it has read the remaining bytes, once that number is positive.
type impatientConn struct {
	net.Conn
	remaining atomic.Int64
}

func (c *impatientConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(1, len(b))])
	if c.remaining.Add(-int64(n)) == 0 && n > 0 {
		_ = c.Close()
	}
	return n, err
}

// serveOverPipes serves h on connections without buffers, on which a write fails unless the client
// reads all of it. It returns a function that opens one.
func serveOverPipes(t *testing.T, h http.Handler) func() net.Conn {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	server, ln := &http.Server{Handler: h, Protocols: &protocols}, make(pipeListener)
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close() })
	return func() net.Conn {
		near, far := net.Pipe()
		ln <- far
		return near
	}
}

type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error { close(l); return nil }
func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
