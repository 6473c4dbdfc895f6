//go:build linux && !race

package counts

import (
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/peer"
	"github.com/doubledutch-lock/doubledutch/internal/server"
)

var anyCertificate = &tls.Config{InsecureSkipVerify: true}

func startTLSServer(t *testing.T) *testServer {
	t.Helper()
	dir := t.TempDir()
	if err := peer.MakeCA(dir); err != nil {
		t.Fatal(err)
	}
	files, err := peer.MakeNode(dir, "n1", nil)
	if err != nil {
		t.Fatal(err)
	}
	return startServerWith(t, server.Config{TLSCert: files.Cert, TLSKey: files.Key})
}

// socketConn lets crypto/tls use a socket. It supports only reading and writing.
type socketConn struct {
	net.Conn
	fd socket
}

func (c socketConn) Read(b []byte) (int, error) {
	n, err := syscall.Read(int(c.fd), b)
	if n == 0 {
		err = io.EOF
	}
	return max(n, 0), err
}

func (c socketConn) Write(b []byte) (int, error) { return syscall.Write(int(c.fd), b) }

// Measures the memory of a waiter with its own TLS connection. The clients' TLS state is garbage by
// then, so it does not count.
func TestTLSWaitersAreSmall(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	d := startTLSServer(t)
	d.dial(t).get([]byte("/getLock/db/3600"))
	before, goroutines := memory(), runtime.NumGoroutine()
	for range numClients {
		s := d.socket(t)
		t.Cleanup(func() { _ = syscall.Close(int(s)) })
		if _, err := io.WriteString(tls.Client(socketConn{fd: s}, anyCertificate), "GET /getLock/db?timeout=3600"+tail); err != nil {
			t.Fatal(err)
		}
	}
	d.awaitQueue(t, "db", numClients)
	settle(t, goroutines+int(waiterGoroutines.most*numClients))
	waiterTLSBytes.check(t, (memory()-before)/numClients)
}

// The count includes the client's allocations in crypto/tls.
func TestEndToEndAllocationsOverTLS(t *testing.T) {
	acquire, release := newCycles(startTLSServer(t).dial(t), 1000).fewestAllocations()
	tlsCycleAllocs.check(t, acquire+release)
}
