package service_test

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// The second wait starts while the byte that the first has read ahead is still unread.
func TestByteThatWasReadAheadSurvivesAnotherWait(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		client, server := s.connect()
		c := service.NewConn(server)
		defer func() { _ = c.Close() }()
		go func() {
			_, _ = io.WriteString(client, "abc")
			_ = client.Close()
		}()
		for range 2 {
			_, end := c.Wait()
			synctest.Wait()
			end()
		}
		if got, err := io.ReadAll(io.LimitReader(c, 10)); err != nil || string(got) != "abc" {
			t.Errorf("read %q with error %v", got, err)
		}
	})
}

// A frontend with a reader of its own must get every byte, and the wait must not stop that reader.
func TestWaitLeavesABlockedReadAlone(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		client, server := s.connect()
		c := service.NewConn(server)
		defer func() { _ = c.Close() }()
		read := make(chan error)
		go func() {
			_, err := c.Read(make([]byte, 1))
			read <- err
		}()
		synctest.Wait()

		_, end := c.Wait()
		end()
		go func() { _, _ = io.WriteString(client, "a") }()
		if err := <-read; err != nil {
			t.Error(err)
		}
	})
}

// A frontend may set a deadline just after the shutdown has begun. That must not keep a read on the
// underlying connection from ending.
func TestDeadlineDoesNotUndoStop(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		client, server := s.connect()
		defer func() { _ = client.Close() }()
		c := service.NewConn(server)
		defer func() { _ = c.Close() }()
		c.Stop()
		_ = c.SetReadDeadline(time.Now().Add(time.Hour))

		start := time.Now()
		_, _ = server.Read(make([]byte, 1))
		if took := time.Since(start); took != 0 {
			t.Errorf("a read blocked for %v", took)
		}
	})
}

// A MySQL connection has no Session until it has logged in.
func TestDrainStopsAConnectionWithoutASession(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		c := s.client().(*service.Conn)
		if c.Drain() != nil {
			t.Error("Drain waits for the connection")
		}
	})
}

// As after KILL QUERY, the connection stays usable.
func TestInterruptEndsOnlyTheCurrentWait(t *testing.T) {
	onBoth(t, func(t *testing.T, s *testServer) {
		c := s.client().(*service.Conn)
		current, end := c.Wait()
		c.Interrupt()
		if current.Err() == nil {
			t.Error("the wait continues")
		}
		end()

		next, end := c.Wait()
		defer end()
		if next.Err() != nil {
			t.Error("the next wait was interrupted too")
		}
	})
}

// The kernel does not report a socket that the server itself has closed, as it does for KILL.
func TestAbortEndsAWait(t *testing.T) {
	onBoth(t, func(t *testing.T, s *testServer) {
		c := s.client().(*service.Conn)
		wait, end := c.Wait()
		defer end()

		c.Abort()
		if wait.Err() == nil {
			t.Error("the wait continues")
		}
	})
}

// Where the socket cannot be watched, nothing else notices the disconnect.
func TestFailedReadMarksTheClientAsDisconnected(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		client, server := s.connect()
		c := service.NewConn(server)
		defer func() { _ = c.Close() }()
		_ = client.Close()

		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) || !c.Disconnected() {
			t.Errorf("got the error %v; the client is disconnected: %t", err, c.Disconnected())
		}
	})
}

// A frontend may continue after a timeout, so the error must be a different one.
func TestStopFailsABlockedRead(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		c := s.client().(*service.Conn)
		time.AfterFunc(time.Second, c.Stop)

		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("got the error %v, want net.ErrClosed", err)
		}
	})
}

func TestStopFailsAReadOfInputThatHasAlreadyArrived(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		client, server := s.connect()
		c := service.NewConn(server)
		defer func() { _ = c.Close() }()
		_, end := c.Wait()
		if _, err := io.WriteString(client, "a"); err != nil { // the wait reads it ahead
			t.Fatal(err)
		}
		end()

		c.Stop()
		if n, err := c.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("got %d bytes and the error %v, want net.ErrClosed", n, err)
		}
	})
}

func TestObserveNamesTheOutcome(t *testing.T) {
	for want, err := range map[string]error{
		"ok":   nil,
		"gone": apierr.ErrGone,
		"held": apierr.New(apierr.CodeHeld, "The lock is held."),
	} {
		var got string
		c := &service.Conn{Count: func(_, outcome string, _ time.Duration) { got = outcome }}
		c.Observe("lock", time.Now(), err)
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
