package redis

import (
	"bufio"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// A web page can make a browser send such a request to a local port, with commands in its body.
func TestHTTPRequestClosesTheConnectionBeforeItsBody(t *testing.T) {
	for _, head := range []string{"POST / HTTP/1.1\r\n", "PUT / HTTP/1.1\r\nHost: localhost\r\n"} {
		withServer(t, func(t *testing.T, s *testServer) {
			s.hold("a", "")
			browser := s.connect()

			go func() { _, _ = io.WriteString(browser.conn, head+"\r\nDEL a\r\nQUIT\r\n") }()
			if _, err := io.ReadAll(browser.in); err != nil {
				t.Error(err)
			}

			s.connect().expect(":1", "EXISTS", "a")
		})
	}
}

func TestCommandThatIsTooLongAbortsItsMulti(t *testing.T) {
	c := newServer(t).connect()
	c.expect("+OK", "MULTI")
	c.expect("+QUEUED", "SET", "a", "1")
	c.expect("-"+string(errTooLong), "SET", "b", strings.Repeat("x", maxRequest))
	c.expect("-EXECABORT", "EXEC")
	c.expect(":0", "DBSIZE")
}

func TestMultiThatExceedsALimitExecutesNothing(t *testing.T) {
	for _, commands := range [][][]string{
		slices.Repeat([][]string{{"PING"}}, maxQueued),
		slices.Repeat([][]string{{"ECHO", strings.Repeat("x", maxRequest/2)}}, 2),
	} {
		withServer(t, func(t *testing.T, s *testServer) {
			c := s.connect()
			c.expect("+OK", "MULTI")
			c.expect("+QUEUED", "SET", "a", "1")

			if got := c.pipeline(commands...)[len(commands)-1]; got != "-"+string(errMultiTooLong) {
				t.Errorf("%d times %s: got %s, want %v", len(commands), commands[0][0], got, errMultiTooLong)
			}

			c.expect("-EXECABORT", "EXEC")
			c.expect(":0", "DBSIZE")
		})
	}
}

// A client would mistake an unexpected reply for the reply to its next command.
func TestSuppressedRepliesAreNotSent(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()

		c.send([]string{"CLIENT", "REPLY", "SKIP"}, setNXCommand("a", "mine"), setNXCommand("a", "again"))
		c.expectReply("$-1")

		c.send([]string{"CLIENT", "REPLY", "OFF"}, setNXCommand("b", "mine"), []string{"GET", "b"})
		c.expect("+OK", "CLIENT", "REPLY", "ON")
		c.expect(":2", "DBSIZE")
	})
}

// A short script can return megabytes, so the replies to a pipeline must not pile up in memory.
func TestLargeReplyIsSentBeforeTheNextCommandRuns(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		const large, next = "return ('x'):rep(ARGV[1])", "return 1"

		s.connect().send([]string{"EVAL", large, "0", strconv.Itoa(maxBufferedReplies)}, []string{"SCRIPT", "LOAD", next})
		synctest.Wait()

		s.connect().expect("[:1 :0]", "SCRIPT", "EXISTS", hashOf(large), hashOf(next))
	})
}

// A pool resets a connection before it lends it again.
func TestResetEndsEveryLogin(t *testing.T) {
	c := newServer(t).connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:*"}})
	c.expect("+OK", "AUTH", "web")

	c.expect("+RESET", "RESET")

	c.expect("-NOAUTH", "PING")
}

// The listener sets Reidentify if the node could not yet look up the client's certificate.
func TestCertificateDoesNotReplaceALaterLogin(t *testing.T) {
	withServer(t, func(t *testing.T, s *testServer) {
		s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:web/*"}})
		serverEnd, clientEnd := net.Pipe()
		defer func() { _ = clientEnd.Close() }()
		conn := service.NewConn(serverEnd)
		conn.Reidentify = func() error {
			t.Error("the certificate was looked up after the login")
			return nil
		}
		go s.frontend.Serve(s.svc, conn)
		c := &testClient{t: t, conn: clientEnd, in: bufio.NewReader(clientEnd)}

		c.expect("+OK", "AUTH", "web")
		c.expect("+OK", setNXCommand("web/a", "mine")...)
	})
}

// Such a client has never sent AUTH, and is identified again only when it reconnects.
func TestEndedCertificateClosesTheConnection(t *testing.T) {
	withServer(t, func(t *testing.T, s *testServer) {
		s.connectBriefly(time.Minute)
		caller, err := s.svc.Identify("brief")
		if err != nil {
			t.Fatal(err)
		}
		c := s.connectWith(caller) // as the listener does for a certificate
		c.expect("+PONG", "PING")

		time.Sleep(time.Minute)

		c.expect("connection failed", "PING")
	})
}
