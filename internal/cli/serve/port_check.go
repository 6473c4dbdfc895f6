package serve

import (
	"context"
	"errors"
	"net"
	"slices"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/internal/netutil"
)

// canListen reports whether netutil.Listen would succeed for all of addrs together. It skips empty ones.
// It returns false for a few usable addresses, such as one with a numeric IPv6 zone.
//
// It never listens. A client that connected in that instant would be reset instead of refused, and
// could not tell whether its request had been applied.
func canListen(addrs []string) bool {
	var checked []*net.TCPAddr
	for _, hostport := range addrs {
		if hostport == "" {
			continue
		}

		addr, err := net.ResolveTCPAddr("tcp", hostport)
		if err != nil || !canBind(addr) {
			return false
		}
		if host, _, _ := net.SplitHostPort(hostport); netutil.IsLoopback(host) && !addr.IP.IsLoopback() {
			return false // netutil.Listen rejects this
		}

		// Linux lets two sockets bind one port as long as neither listens.
		if slices.ContainsFunc(checked, func(other *net.TCPAddr) bool { return overlap(addr, other) }) {
			return false
		}
		checked = append(checked, addr)
	}
	return true
}

// overlap reports whether listeners on a and b would compete for connections.
func overlap(a, b *net.TCPAddr) bool {
	return a.Port != 0 && a.Port == b.Port && (a.IP.Equal(b.IP) || isWildcard(a) || isWildcard(b))
}

func isWildcard(addr *net.TCPAddr) bool { return addr.IP == nil || addr.IP.IsUnspecified() }

// canBind reports whether a socket can be bound to addr. Package net creates the socket, so that it
// has the family and options of a real listener, and closes it when Control returns an error.
func canBind(addr *net.TCPAddr) (bound bool) {
	config := net.ListenConfig{Control: func(network, _ string, socket syscall.RawConn) error {
		_ = socket.Control(func(fd uintptr) { bound = bindWith(syscall.Bind, fd, sockaddr(network, addr)) == nil })
		return errors.New("stopped before listening")
	}}

	_, _ = config.Listen(context.Background(), "tcp", addr.String())
	return bound
}

// bindWith converts fd for bind, which takes an int on Unix and a Handle on Windows.
func bindWith[FD int | ~uintptr](bind func(FD, syscall.Sockaddr) error, fd uintptr, addr syscall.Sockaddr) error {
	return bind(FD(fd), addr)
}

// sockaddr converts addr for a socket whose network is tcp4 or tcp6.
func sockaddr(network string, addr *net.TCPAddr) syscall.Sockaddr {
	if network == "tcp4" {
		v4 := &syscall.SockaddrInet4{Port: addr.Port}
		copy(v4.Addr[:], addr.IP.To4())
		return v4
	}

	v6 := &syscall.SockaddrInet6{Port: addr.Port}
	if !isWildcard(addr) { // even 0.0.0.0 gets a dual-stack socket
		copy(v6.Addr[:], addr.IP)
	}
	if zone, err := net.InterfaceByName(addr.Zone); err == nil {
		v6.ZoneId = uint32(zone.Index)
	}
	return v6
}
