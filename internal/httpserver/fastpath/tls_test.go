package fastpath

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// withTLS adds TLS with a self-signed certificate to a listener.
func withTLS(tb testing.TB, ln net.Listener) net.Listener {
	tb.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		tb.Fatal(err)
	}
	return tls.NewListener(ln, &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}, NextProtos: []string{"h2", "http/1.1"},
	})
}

// The two versions differ in whether a read can return data together with the end of the stream.
var (
	tls12 = &tls.Config{InsecureSkipVerify: true, ServerName: "a", MaxVersion: tls.VersionTLS12}
	tls13 = &tls.Config{InsecureSkipVerify: true, ServerName: "a", NextProtos: []string{"http/1.1"}}
)

// FuzzTLSConnection is FuzzConnection over TLS.
func FuzzTLSConnection(f *testing.F) {
	fuzzConnection(f, withTLS(f, listen(f)), withTLS(f, listen(f)), tls12, tls13)
}

// The handler gets the TLS state both on the fast path and after the connection has left it.
func TestTLSFallbackToNetHTTP(t *testing.T) {
	for _, client := range []*tls.Config{tls12, tls13} {
		h := open(withTLS(t, listen(t)))
		got := exchangeWith(t, client, h.ln.Addr(), []byte(acquireText+acquireV1), []byte("GET /stream HTTP/1.1\r\nHost: a\r\n\r\n"))
		if fast, fallback := h.fast.Load(), h.fallback.Load(); fast != 2 || fallback != 1 || strings.Count(string(got), " TLS 30") != 3 {
			t.Errorf("%d on the fast path, %d by net/http: %s", fast, fallback, got)
		}
		h.close()
	}
}

func TestHTTP2GoesToNetHTTP(t *testing.T) {
	h := open(withTLS(t, listen(t)))
	defer h.close()
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	res, err := (&http.Client{Transport: transport}).Get("https://" + h.ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if fast, fallback := h.fast.Load(), h.fallback.Load(); res.ProtoMajor != 2 || fast != 0 || fallback != 1 {
		t.Errorf("%s, %d on the fast path, %d by net/http", res.Proto, fast, fallback)
	}
}

func TestFailedHandshakeGoesToNetHTTP(t *testing.T) {
	h := open(withTLS(t, listen(t)))
	defer h.close()
	for _, method := range []string{"GET", "POST", "PUT", "DELETE", "PATCH"} {
		got := exchange(t, h.ln.Addr(), []byte(method+" /a HTTP/1.1\r\nHost: a\r\n\r\n"))
		if strings.Count(string(got), "HTTP request to an HTTPS server") != 1 {
			t.Errorf("%s: got %q", method, got)
		}
	}
}

func TestPanicInAHandshakeEndsOnlyItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln := newPipes()
		h := open(tls.NewListener(ln, &tls.Config{
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { panic("no certificate") },
		}))
		defer h.close()

		if err := tls.Client(ln.dial(), tls13).Handshake(); !errors.Is(err, io.EOF) {
			t.Errorf("got %v, want the connection to be closed", err)
		}
	})
}

// withUnreadRequest returns the server's end of a connection on which a client sends acquireText.
func withUnreadRequest(t *testing.T) *tlsConn {
	t.Helper()
	ln := newPipes()
	go func() { _, _ = io.WriteString(tls.Client(ln.dial(), tls13), acquireText) }()
	nc, err := withTLS(t, ln).Accept()
	if err != nil {
		t.Fatal(err)
	}
	secure := nc.(*tls.Conn)
	t.Cleanup(func() { _ = secure.NetConn().Close() })
	return &tlsConn{Conn: secure}
}

func TestPeekingLosesNothingOfTheNextRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := withUnreadRequest(t)
		conn.peek()
		conn.peek()

		got := make([]byte, 4)
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != "GET " {
			t.Errorf("the request starts with %q, %v", got, err)
		}
	})
}

// The socket can be reported as readable after the wait has ended. A read would then compete with
// the connection's own for the next request.
func TestNoReadAheadAfterTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead := &readAhead{conn: withUnreadRequest(t), closed: func() {}}
		ahead.stop()
		_ = ahead.conn.SetReadDeadline(time.Time{}) // as for the next request
		ahead.read()

		if got := ahead.conn.unread; len(got) > 0 {
			t.Errorf("read %q of the next request", got)
		}
	})
}

func inTLSBubble(t *testing.T, f func(t *testing.T, h *testServer, ln *pipes)) {
	synctest.Test(t, func(t *testing.T) {
		ln := newPipes()
		h := open(withTLS(t, ln))
		f(t, h, ln)
		h.close()
	})
}

// The idle timeout applies to the handshake as a whole, and to an incomplete record after it.
func TestTLSTimeouts(t *testing.T) {
	const partialRecord = "\x16\x03\x03\x01\x00ab"
	inTLSBubble(t, func(t *testing.T, _ *testServer, ln *pipes) {
		for what, stall := range map[string]func(net.Conn){
			"no handshake": func(net.Conn) {},
			"a slow handshake": func(c net.Conn) {
				for i := range len(partialRecord) {
					_, _ = io.WriteString(c, partialRecord[i:i+1])
					time.Sleep(5 * time.Second)
				}
			},
			"no request": func(c net.Conn) { _ = tls.Client(c, tls13).Handshake() },
			"half a record": func(c net.Conn) {
				roundTrip(t, tls.Client(c, tls13), acquireText)
				_, _ = io.WriteString(c, partialRecord)
			},
		} {
			c, start := ln.dial(), time.Now()
			stall(c)
			ends(c)
			if took := time.Since(start); took < time.Minute || took > time.Minute+deadlineStep {
				t.Errorf("%s: closed after %v", what, took)
			}
		}
	})
}

// A timeout in the fast path does not break the TLS session that net/http takes over.
func TestSlowTLSRequest(t *testing.T) {
	inTLSBubble(t, func(t *testing.T, h *testServer, ln *pipes) {
		c := tls.Client(ln.dial(), tls13)
		defer func() { _ = c.Close() }()
		_, _ = io.WriteString(c, acquireV1[:20])
		time.Sleep(time.Hour)
		if res := roundTrip(t, c, acquireV1[20:]); res.StatusCode != http.StatusOK || h.fallback.Load() != 1 {
			t.Errorf("got %s, %d by net/http", res.Status, h.fallback.Load())
		}
	})
}

// crypto/tls writes during a read when the client updates its keys. Its own client never does, so
// the test writes in its place.
func TestIdleTLSConnectionStaysWritable(t *testing.T) {
	inTLSBubble(t, func(t *testing.T, _ *testServer, ln *pipes) {
		client, server := net.Pipe()
		defer client.Close()
		ln.conns <- server
		roundTrip(t, tls.Client(client, tls13), acquireText)
		time.Sleep(50 * time.Second)
		go ends(client)
		if _, err := server.Write([]byte{0}); err != nil {
			t.Error(err)
		}
	})
}

// The same holds while a request waits, however long that takes.
func TestWaitingTLSConnectionStaysWritable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		go ends(client)
		c := newConn(&Listener{config: Config{WriteTimeout: time.Second}}, wrap(tls.Server(server, nil)), t.Context())
		c.nc.(*tlsConn).unread = []byte("x") // so that nothing is read
		_ = server.SetWriteDeadline(time.Now().Add(time.Minute))
		_, stop := c.res.WatchCloseNotify(func() {})
		defer stop()
		time.Sleep(time.Hour)
		if _, err := server.Write([]byte{0}); err != nil {
			t.Error(err)
		}
	})
}

// Clients that do not read their close_notify, or never finish the handshake, do not add up.
func TestTLSShutdown(t *testing.T) {
	inTLSBubble(t, func(t *testing.T, h *testServer, ln *pipes) {
		for range 3 {
			mute, idle := ln.dial(), ln.dial()
			defer mute.Close()
			defer idle.Close()
			roundTrip(t, tls.Client(idle, tls13), acquireText)
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 2*firstRequestGrace)
		defer cancel()
		start := time.Now()
		if err := h.ln.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != 2*firstRequestGrace {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		synctest.Wait()
		if n := h.ln.count(); n != 0 {
			t.Errorf("%d connections are left", n)
		}
	})
}
