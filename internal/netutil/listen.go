package netutil

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"
)

// A connection on which nothing comes is probed after SilentAfter, and is broken if no answer comes within ProbeTimeout.
const (
	SilentAfter  = 20 * time.Second
	ProbeTimeout = 10 * time.Second
)

// Listen binds host:port. If the host is a name for this machine, the address must be one indeed.
func Listen(hostport string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: SilentAfter, Interval: ProbeTimeout / 2, Count: 2}}
	ln, err := lc.Listen(context.Background(), "tcp", hostport)
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	host, _, _ := net.SplitHostPort(hostport)
	if a, ok := ln.Addr().(*net.TCPAddr); ok && IsLoopback(host) && !a.IP.IsLoopback() {
		_ = ln.Close()
		return nil, fmt.Errorf("refusing to listen: %s was expected to be this machine only, but is %s", hostport, a)
	}
	return ln, nil
}

// IsLoopback tells whether host is localhost, a name below it, or a loopback address: only this machine can reach it.
func IsLoopback(host string) bool {
	host = strings.ToLower(host)
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.Unmap().IsLoopback()
}
