package netutil

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

// heldWrites is a connection that, once hold is set, collects what is written to it, so that the
// test decides when the bytes of a TLS record arrive.
type heldWrites struct {
	net.Conn
	hold bool
	held []byte
}

func (c *heldWrites) Write(b []byte) (int, error) {
	if !c.hold {
		return c.Conn.Write(b)
	}
	c.held = append(c.held, b...)
	return len(b), nil
}

// tlsPair is a TLS connection after its handshake.
type tlsPair struct {
	t      *testing.T
	client *tls.Conn
	wire   *heldWrites
	server net.Conn
}

func forEachTLSVersion(t *testing.T, test func(*testing.T, *tlsPair)) {
	if !SeesHangups {
		t.Skip("this platform cannot tell whether a socket is readable")
	}
	dir := t.TempDir()
	if err := peer.MakeCA(dir); err != nil {
		t.Fatal(err)
	}
	files, err := peer.MakeNode(dir, "n1", nil)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			client, server := connected(t)
			p := &tlsPair{t: t, wire: &heldWrites{Conn: client}, server: TLSServer(server, &tls.Config{Certificates: []tls.Certificate{cert}})}
			p.client = tls.Client(p.wire, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
			_ = p.server.SetReadDeadline(time.Now().Add(hangTimeout))
			written := make(chan struct{})
			go func() {
				defer close(written)
				_, _ = io.WriteString(p.client, "hello")
			}()
			p.wantRead(100, "hello")
			receive(t, written)
			p.wire.hold = true
			test(t, p)
		})
	}
}

// write encrypts each text as one record.
func (p *tlsPair) write(texts ...string) {
	for _, text := range texts {
		_, _ = io.WriteString(p.client, text) // heldWrites does not fail
	}
}

// sendAllBut sends the held bytes in one TCP segment, except for the last few.
func (p *tlsPair) sendAllBut(last int) {
	p.t.Helper()
	n, err := p.wire.Conn.Write(p.wire.held[:len(p.wire.held)-last])
	if err != nil {
		p.t.Fatal(err)
	}
	p.wire.held = p.wire.held[n:]
}

// wantRead checks the result of a single read into a buffer of the given size.
func (p *tlsPair) wantRead(size int, want string) {
	p.t.Helper()
	b := make([]byte, size)
	if n, err := p.server.Read(b); err != nil || string(b[:n]) != want {
		p.t.Fatalf("got %d bytes (%.40q) and error %v, want %d bytes (%.40q)", n, b[:n], err, len(want), want)
	}
}

// The records exceed the input buffer of crypto/tls, so most of them are still in the socket when
// the first one has been read.
func TestTLSReadReturnsAllRecords(t *testing.T) {
	forEachTLSVersion(t, func(t *testing.T, p *tlsPair) {
		text := strings.Repeat("0123456789", 30)
		p.write(strings.Split(text, "")...)
		p.sendAllBut(0)
		p.wantRead(250, text[:250])
		p.wantRead(250, text[250:])
		if Raw(p.server) == nil {
			t.Error("Raw does not find the socket")
		}
	})
}

func TestTLSReadDoesNotWaitForPartialRecord(t *testing.T) {
	forEachTLSVersion(t, func(_ *testing.T, p *tlsPair) {
		p.write("second")
		size := len(p.wire.held)
		p.sendAllBut(0)
		p.wantRead(100, "second")
		for missing := 1; missing < size; missing++ {
			p.write("first", "second")
			p.sendAllBut(missing)
			p.wantRead(100, "first")
			p.sendAllBut(0)
			p.wantRead(100, "second")
		}
	})
}

func TestTLSReadReturnsDataBeforeError(t *testing.T) {
	forEachTLSVersion(t, func(t *testing.T, p *tlsPair) {
		p.write("a", "b", "corrupt")
		p.wire.held[len(p.wire.held)-1]++
		p.sendAllBut(0)
		p.wantRead(100, "ab")
		if n, err := p.server.Read(make([]byte, 100)); n != 0 || err == nil || !strings.Contains(err.Error(), "bad record MAC") {
			t.Errorf("got %d bytes and error %v, want a bad record MAC", n, err)
		}
	})
}
