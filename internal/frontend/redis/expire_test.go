package redis

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTTLAboveTheMaximumIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := newServer(t)
		s.frontend = New(slog.New(slog.NewTextHandler(&log, nil)))
		c := s.connect()
		for range 10 {
			c.expect("-ERR invalid expire time", "SET", "a", "mine", "NX", "EX", "99999999")
			time.Sleep(10 * time.Second)
		}
		if got := log.String(); strings.Count(got, "exceeds --max-ttl") != 2 || strings.Contains(got, "mine") {
			t.Errorf("got the log %q, want two warnings without the value", got)
		}
	})
}
