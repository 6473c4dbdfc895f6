package netutil

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"
)

// TCP keepalive settings. A connection is probed after it has been idle for SilentAfter, and is
// dropped if the peer does not respond within ProbeTimeout.
const (
	SilentAfter  = 20 * time.Second
	ProbeTimeout = 10 * time.Second
)

// Listen listens on hostport. If the host is a loopback name such as localhost, Listen fails unless
// it resolves to a loopback address.
func Listen(hostport string) (net.Listener, error) {
	cfg := net.ListenConfig{KeepAliveConfig: net.KeepAliveConfig{
		Enable:   true,
		Idle:     SilentAfter,
		Interval: ProbeTimeout / 2,
		Count:    2,
	}}
	ln, err := cfg.Listen(context.Background(), "tcp", hostport)
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}

	host, _, _ := net.SplitHostPort(hostport)
	if addr, ok := ln.Addr().(*net.TCPAddr); ok && IsLoopback(host) && !addr.IP.IsLoopback() {
		_ = ln.Close()
		return nil, fmt.Errorf("refusing to listen: %s should be a loopback address, but resolves to %s", hostport, addr)
	}
	return ln, nil
}

// IsLoopback reports whether host is localhost, a subdomain of it, or a loopback address.
func IsLoopback(host string) bool {
	host = strings.ToLower(host)
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.Unmap().IsLoopback()
}
