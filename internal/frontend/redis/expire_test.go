package redis

import (
	"log/slog"
	"strconv"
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

// With another TTL than its client expects, a lock ends too early or outlives a dead holder.
func TestKeyHasTheTTLThatItsLastCommandGaveIt(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()
		inTwoMinutes := strconv.FormatInt(time.Now().Add(2*time.Minute).Unix(), 10)
		for _, step := range []struct{ commands, ttl string }{
			{"SET a x EX 60", ":60"},
			{"SET a y KEEPTTL", ":60"},
			{"EXPIRE a 90 GT", ":90"},
			{"EXPIRE a 30 LT", ":30"},
			{"EXPIRE a 40 XX", ":40"},
			{"EXPIREAT a " + inTwoMinutes, ":120"},
			{"PERSIST a", ":-1"},
			{"EXPIRE a 50 LT", ":50"},
			{"DEL a", ":-2"},
			{"HINCRBY a me 1; EXPIRE a 60", ":60"},
			{"EXPIRE a 600; HINCRBY a me 1", ":600"},
		} {
			c.expectMulti("[", strings.Split(step.commands, ";")...)

			if got := c.do("TTL", "a"); got != step.ttl {
				t.Errorf("after %s: got the TTL %s, want %s", step.commands, got, step.ttl)
			}
		}
	})
}
