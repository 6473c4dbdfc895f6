package server_test

import (
	"crypto/tls"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, _, _ := servertest.StartTLS(t)
		for _, h2 := range []bool{false, true} {
			srv.UseTLS(h2)
			key := srv.Acquire("a")
			srv.Want(200, "released", "GET", "/releaseLock/a/"+key, "")
			srv.Transport.CloseIdleConnections()
		}
		for version, good := range map[uint16]bool{tls.VersionTLS10: false, tls.VersionTLS11: false, tls.VersionTLS12: true, tls.VersionTLS13: true} {
			c, err := srv.DialTLS(&tls.Config{InsecureSkipVerify: true, MinVersion: version, MaxVersion: version})
			if (err == nil) != good {
				t.Errorf("version %x: %v", version, err)
			}
			if err == nil {
				_ = c.Close()
			}
		}
		if got := srv.Raw("GET /getLock/plain HTTP/1.1\r\nHost: localhost\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.0 400") {
			t.Errorf("plain HTTP got %q", got)
		}
	})
}
