package server_test

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doubledutch-lock/doubledutch/internal/netutil"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

func TestOnlyAPortWithSessionsToleratesPacketLoss(t *testing.T) {
	// The keepalive's idle time and interval in seconds, its probes, and the user timeout in ms.
	type settings [4]int
	for sessions, want := range map[bool]settings{false: {20, 5, 2, 0}, true: {15, 5, 9, 60_000}} {
		accepted := make(chan settings, 1)
		report := func(_ *service.Service, c *service.Conn) {
			var got settings
			_ = netutil.Raw(c.Conn).Control(func(fd uintptr) {
				for i, option := range []int{unix.TCP_KEEPIDLE, unix.TCP_KEEPINTVL, unix.TCP_KEEPCNT, unix.TCP_USER_TIMEOUT} {
					got[i], _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, option)
				}
			})
			accepted <- got
		}
		srv := servertest.Start(t, func(c *server.Config) {
			c.Ports = []server.Port{{Name: "test", Listen: "127.0.0.1:0", HasSessions: sessions, Serve: report}}
		})
		srv.DialPort("test")
		if got := <-accepted; got != want {
			t.Errorf("HasSessions = %v: got %v, want %v", sessions, got, want)
		}
	}
}
