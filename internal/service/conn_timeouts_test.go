package service_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// idleTimeout is the IdleTimeout of a timedConn.
const idleTimeout = 2 * time.Minute

// timedConn is both ends of a connection to a server that has a certificate.
type timedConn struct {
	t        *testing.T
	client   net.Conn
	server   *service.Conn
	admitted bool
}

func newTimedConn(t *testing.T) *timedConn {
	client, server := net.Pipe()
	c := &timedConn{t: t, client: client, server: service.NewConn(server)}
	c.server.TLS = selfSigned(t)
	c.server.Admitted = func() bool { return c.admitted }
	c.server.IdleTimeout = idleTimeout
	t.Cleanup(c.server.Abort)
	return c
}

// selfSigned returns the TLS configuration of a server.
func selfSigned(t *testing.T) *tls.Config {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
}

// request sends a byte from the client to the server.
func (c *timedConn) request() {
	c.t.Helper()
	go func() { _, _ = io.WriteString(c.client, "a") }()
	if _, err := c.server.Read(make([]byte, 1)); err != nil {
		c.t.Fatal(err)
	}
	synctest.Wait()
}

func (c *timedConn) logIn() {
	c.admitted = true
	c.server.SetCaller(auth.Caller{})
}

func (c *timedConn) logOut() {
	c.admitted = false
	c.server.SetCaller(auth.Caller{})
}

func (c *timedConn) startTLS() {
	c.server.StartTLS()
	c.client = tls.Client(c.client, &tls.Config{InsecureSkipVerify: true})
}

func TestWhenASilentClientTimesOut(t *testing.T) {
	const never = time.Hour // the test ends the read
	var (
		request  = (*timedConn).request
		logIn    = (*timedConn).logIn
		logOut   = (*timedConn).logOut
		startTLS = (*timedConn).startTLS
	)
	type steps []func(*timedConn)

	for name, test := range map[string]struct {
		steps steps
		want  time.Duration
	}{
		"new":          {steps{}, time.Minute},
		"not admitted": {steps{request}, idleTimeout},
		"admitted":     {steps{request, logIn}, never},

		// A certificate logs its client in before the handshake has proved that it is the client's own.
		"unfinished handshake":      {steps{logIn}, time.Minute},
		"unfinished late handshake": {steps{request, startTLS, logIn}, time.Minute},

		// A server without authentication admits its clients from the start.
		"admitted before TLS": {steps{logIn, request, startTLS, request}, never},

		"admitted again after a logout": {steps{request, logIn, logOut, request, logIn}, never},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTimedConn(t)
				for _, step := range test.steps {
					step(c)
				}

				start := time.Now()
				defer time.AfterFunc(never, c.server.Abort).Stop()
				_, err := c.server.Read(make([]byte, 1))
				timedOut := errors.Is(err, os.ErrDeadlineExceeded)
				if got := time.Since(start); got != test.want || timedOut != (test.want != never) {
					t.Errorf("got the error %v after %v, want %v", err, got, test.want)
				}
			})
		})
	}
}

func TestEncryptedConnectionOffersNoFurtherUpgrade(t *testing.T) {
	c := newTimedConn(t)
	c.startTLS()
	if c.server.TLS != nil {
		t.Error("the connection still has a configuration for StartTLS")
	}
}

// A graceful close of TLS would wait for the client to read its close_notify.
func TestAbortDoesNotWaitForAClientThatIsNotReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		c := &timedConn{
			t:      t,
			client: tls.Client(client, &tls.Config{InsecureSkipVerify: true}),
			server: service.NewConn(tls.Server(server, selfSigned(t))),
		}
		c.request()

		start := time.Now()
		c.server.Abort()
		if took := time.Since(start); took != 0 {
			t.Errorf("Abort took %v", took)
		}
	})
}
