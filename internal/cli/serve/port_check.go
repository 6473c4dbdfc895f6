package serve

import "github.com/doubledutch-lock/doubledutch/internal/netutil"

// canListen reports whether the server could listen on all of addrs together. It skips empty ones.
// A client that connects during the check is reset; the last address is open for the shortest time.
func canListen(addrs []string) bool {
	for _, addr := range addrs {
		if addr == "" {
			continue
		}

		listener, err := netutil.Listen(addr)
		if err != nil {
			return false
		}
		defer func() { _ = listener.Close() }() // held until the end, in case two flags name one port
	}
	return true
}
