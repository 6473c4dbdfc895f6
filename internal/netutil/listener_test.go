package netutil

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// counts is a Counter that is not safe for concurrent use.
type counts struct{ open, full, perIPExceeded int }

func (n *counts) Opened() { n.open++ }
func (n *counts) Closed() { n.open-- }
func (n *counts) Refused(perIP bool) {
	if perIP {
		n.perIPExceeded++
	} else {
		n.full++
	}
}

// silentFor returns how long the server takes to close an idle connection.
func silentFor(c net.Conn) time.Duration {
	start := time.Now()
	_, _ = io.Copy(io.Discard, c)
	return time.Since(start)
}

// fakeListener returns in-memory connections with the given remote addresses.
type fakeListener struct {
	net.Listener
	from  []string
	peers []net.Conn
}

func (l *fakeListener) Accept() (net.Conn, error) {
	if len(l.from) == 0 {
		return nil, net.ErrClosed
	}
	client, server := net.Pipe()
	l.peers = append(l.peers, client)
	addr := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(l.from[0]))
	l.from = l.from[1:]
	return &fakeConn{server, addr}, nil
}

type fakeConn struct {
	net.Conn
	from net.Addr
}

func (c *fakeConn) RemoteAddr() net.Addr { return c.from }

func TestPerIPLimit(t *testing.T) {
	from := func(addrs ...string) (accepted []string, n *counts) {
		n = &counts{}
		l := NewLimiter(-1, 2, n).Bound(&fakeListener{from: addrs}, nil)
		for {
			c, err := l.Accept()
			if errors.Is(err, net.ErrClosed) {
				return accepted, n
			}
			accepted = append(accepted, c.RemoteAddr().String())
		}
	}
	for _, c := range []struct {
		addrs []string
		want  int
	}{
		{[]string{"192.0.2.1:1", "192.0.2.1:2", "192.0.2.1:3", "192.0.2.2:1"}, 3},
		{[]string{"[::ffff:192.0.2.1]:1", "192.0.2.1:2", "192.0.2.1:3"}, 2},
		{[]string{"[2001:db8::1]:1", "[2001:db8::2]:1", "[2001:db8::3]:1", "[2001:db8:0:1::1]:1"}, 3},
		{[]string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3", "[::1]:1", "[::1]:2", "[::1]:3"}, 6},
	} {
		got, n := from(c.addrs...)
		if len(got) != c.want || n.perIPExceeded != len(c.addrs)-c.want {
			t.Errorf("%v: accepted %v", c.addrs, got)
		}
	}
}

func TestClosingTwiceCountsOnce(t *testing.T) {
	l := NewLimiter(-1, 2, &counts{})
	one, _ := l.Bound(&fakeListener{from: []string{"192.0.2.1:1"}}, nil).Accept()
	_ = one.Close()
	_ = one.Close()
	if l.open != 0 || len(l.byIP) != 0 {
		t.Errorf("%d open, %v", l.open, l.byIP)
	}
}

// A waiter's connection has no read deadline, so scarcity must not give it one.
func TestScarcityDoesNotDisconnectWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		under := &fakeListener{from: []string{"192.0.2.1:1", "192.0.2.1:2", "192.0.2.1:3"}}
		l := NewLimiter(4, 0, &counts{}).Bound(under, nil)
		ended := make(chan int, 3)
		start := time.Now()
		for i := range 3 {
			c, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			_ = c.SetDeadline(start.Add(time.Hour))
			if i == 0 {
				_ = c.SetReadDeadline(time.Time{})
			}
			go func() { _ = silentFor(c); ended <- i }()
		}
		if first := <-ended + <-ended; first != 1+2 || time.Since(start) != HurriedTimeout {
			t.Errorf("%d were cut after %v", first, time.Since(start))
		}
		time.Sleep(time.Hour)
		select {
		case <-ended:
			t.Error("the waiter was disconnected")
		default:
		}
		_ = under.peers[0].Close()
		<-ended
	})
}

// One address may use most connections, but not the ones that other addresses need.
func TestScarcityLimitsOneAddress(t *testing.T) {
	const total = 4 * FairPerIP
	from := strings.Fields(strings.Repeat("192.0.2.1:1 ", total) + "192.0.2.2:1")
	l := NewLimiter(total, 0, &counts{}).Bound(&fakeListener{from: from}, nil)
	accepted := map[string]int{}
	for {
		c, err := l.Accept()
		if err != nil {
			break
		}
		accepted[c.RemoteAddr().String()]++
	}
	if accepted["192.0.2.1:1"] != total*3/4 || accepted["192.0.2.2:1"] != 1 {
		t.Errorf("accepted %v", accepted)
	}
}

// The total limit applies to all of a server's ports together.
func TestListenersShareTheTotalLimit(t *testing.T) {
	n := &counts{}
	l := NewLimiter(2, -1, n)
	for i := range 3 {
		_, err := l.Bound(&fakeListener{from: []string{"192.0.2.1:1"}}, nil).Accept()
		if (err == nil) != (i < 2) {
			t.Errorf("connection %d: %v", i, err)
		}
	}
	if n.open != 2 || n.full != 1 {
		t.Errorf("%+v", n)
	}
}

// Connections that are being rejected must not use up the remaining file descriptors, and one
// address must leave some rejections to the others.
func TestConcurrentRejectionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var first, second atomic.Int32
		under := &fakeListener{}
		l := NewLimiter(50, -1, &counts{}).Bound(under, func(nc net.Conn, _ bool) {
			if nc.RemoteAddr().String() == "192.0.2.1:1" {
				first.Add(1)
			} else {
				second.Add(1)
			}
		})
		for round := range 2 {
			under.from = strings.Fields(strings.Repeat("192.0.2.1:1 ", 200) + strings.Repeat("192.0.2.2:1 ", 200))
			for err := error(nil); err == nil; {
				_, err = l.Accept()
			}
			synctest.Wait()
			if a, b := first.Swap(0), second.Swap(0); a != 9 || b != 3 {
				t.Errorf("round %d: the addresses got %d and %d concurrent rejections, want 9 and 3", round, a, b)
			}
			synctest.Sleep(rejectTimeout) // virtual time
		}
	})
}
