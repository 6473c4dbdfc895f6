package httpserver

import (
	"net"
	"net/http"
	"net/netip"
)

// FromLoopback reports whether the client is on this host.
func FromLoopback(r *http.Request) bool {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return false
	}
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.Unmap().IsLoopback()
}
