//go:build unix

package serve

import (
	"errors"
	"net"
	"reflect"
	"sync"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// A proxy tries another node after a refused connection, but not after a reset.
func TestPortCheckAcceptsNoConnection(t *testing.T) {
	addrs := harness.FreeAddresses(2)
	var checker sync.WaitGroup
	t.Cleanup(checker.Wait)
	checker.Go(func() {
		for t.Context().Err() == nil {
			canListen(addrs)
		}
	})

	for range 2000 {
		conn, err := net.Dial("tcp", addrs[0])
		if err == nil {
			_ = conn.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("dialing during the check returned %v, want a refused connection", err)
		}
	}
}

func TestPortCheck(t *testing.T) {
	free := harness.FreeAddresses(3)
	_, port, _ := net.SplitHostPort(free[0])
	rival, err := net.Listen("tcp", free[2])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = rival.Close() }()

	for name, tt := range map[string]struct {
		addrs []string
		want  bool
	}{
		"free ports":                {[]string{free[0], "", free[1]}, true},
		"a host name":               {[]string{"localhost:" + port}, true},
		"no host":                   {[]string{":" + port}, true},
		"the IPv4 wildcard":         {[]string{"0.0.0.0:" + port}, true},
		"port 0 twice":              {[]string{"127.0.0.1:0", "127.0.0.1:0"}, true},
		"a port in use":             {[]string{free[0], free[2]}, false},
		"an invalid port":           {[]string{"127.0.0.1:65536"}, false},
		"one address twice":         {[]string{free[0], free[1], free[0]}, false},
		"an address and its name":   {[]string{free[0], "localhost:" + port}, false},
		"an address and a wildcard": {[]string{free[0], "0.0.0.0:" + port}, false},
		"no host and an address":    {[]string{":" + port, free[0]}, false},
	} {
		if got := canListen(tt.addrs); got != tt.want {
			t.Errorf("%s: canListen(%q) = %t, want %t", name, tt.addrs, got, tt.want)
		}
	}
}

func TestPortCheckIgnoresConnectionsOfThePreviousProcess(t *testing.T) {
	addrs := harness.FreeAddresses(1)
	listener, err := net.Listen("tcp", addrs[0])
	if err != nil {
		t.Fatal(err)
	}
	client, err := net.Dial("tcp", addrs[0])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}

	// The side that closes first keeps its port for a while.
	_ = accepted.Close()
	_ = listener.Close()

	if !canListen(addrs) {
		t.Error("a closed connection counts as a conflict")
	}
}

func TestTwoHostsCanShareAPort(t *testing.T) {
	first := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 80}
	second := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 2), Port: 80}

	if overlap(first, second) {
		t.Errorf("%v and %v count as a conflict", first, second)
	}
}

func TestSockaddr(t *testing.T) {
	for _, tt := range []struct {
		network, host string
		want          syscall.Sockaddr
	}{
		{"tcp4", "", &syscall.SockaddrInet4{Port: 80}},
		{"tcp4", "192.0.2.1", &syscall.SockaddrInet4{Port: 80, Addr: [4]byte{192, 0, 2, 1}}},
		{"tcp6", "", &syscall.SockaddrInet6{Port: 80}},
		{"tcp6", "0.0.0.0", &syscall.SockaddrInet6{Port: 80}},
		{"tcp6", "::1", &syscall.SockaddrInet6{Port: 80, Addr: [16]byte{15: 1}}},
	} {
		got := sockaddr(tt.network, &net.TCPAddr{IP: net.ParseIP(tt.host), Port: 80})
		if !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s %q: got %+v, want %+v", tt.network, tt.host, got, tt.want)
		}
	}
}
