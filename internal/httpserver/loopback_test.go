package httpserver

import (
	"net/http"
	"testing"
)

func TestFromLoopback(t *testing.T) {
	for addr, near := range map[string]bool{
		"127.0.0.1:5": true, "127.8.8.8:5": true, "[::1]:5": true, "[::ffff:127.0.0.1]:5": true,
		"10.0.0.1:5": false, "192.168.1.1:5": false, "[2001:db8::1]:5": false, "[fe80::1%eth0]:5": false, "0.0.0.0:5": false, "": false, "@": false, "localhost:5": false,
	} {
		if got := FromLoopback(&http.Request{RemoteAddr: addr}); got != near {
			t.Errorf("%q: %v", addr, got)
		}
	}
}
