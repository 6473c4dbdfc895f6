package server

import (
	"bytes"
	"net"
	"time"

	"golang.org/x/time/rate"

	"github.com/doubledutch-lock/doubledutch/internal/netutil"
)

// wrongProtocolInterval is the minimum time between two equal warnings about one port.
const wrongProtocolInterval = time.Minute

// How connections start that are not in a port's own protocol.
var (
	proxyV1Prefix = []byte("PROXY ")
	proxyV2Prefix = []byte("\r\n\r\n\x00\r\nQUIT\n")
	tlsPrefix     = []byte("\x16\x03")
)

// logWrongProtocol wraps the listener of a port so that it logs clients and load balancers that are
// misconfigured. They see only a closed connection or a syntax error, which does not name the
// cause. lateTLS is as in [Port].
func (s *Server) logWrongProtocol(ln net.Listener, port string, lateTLS bool) net.Listener {
	proxy, mismatch := &rate.Sometimes{Interval: wrongProtocolInterval}, &rate.Sometimes{Interval: wrongProtocolInterval}
	return netutil.OnFirstRead(ln, func(from net.Addr, first []byte) {
		switch {
		case bytes.HasPrefix(first, proxyV1Prefix), bytes.HasPrefix(first, proxyV2Prefix):
			proxy.Do(func() {
				s.log.Warn("received a PROXY protocol header, which is not supported; turn it off in the load balancer",
					"door", port, "from", from.String())
			})
		case lateTLS: // the first bytes of such a protocol say nothing about TLS
		case s.cert != nil && first[0] != tlsPrefix[0]:
			mismatch.Do(func() {
				s.log.Warn("client sent plain text to a TLS port; enable TLS in the client",
					"door", port, "from", from.String())
			})
		case s.cert == nil && bytes.HasPrefix(first, tlsPrefix):
			mismatch.Do(func() {
				s.log.Warn("client started TLS on a port without it; set --tls-cert, or disable TLS in the client",
					"door", port, "from", from.String())
			})
		}
	})
}
