package redis

import (
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

func TestSignalListNeedsThePermissionForItsLock(t *testing.T) {
	s := newServer(t)
	owner := s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:lock:web/*"}})
	reader := s.connectAs(&command.AccessToken{Name: "ops", Rights: []string{"read:*"}})
	other := s.connectAs(&command.AccessToken{Name: "db", Rights: []string{"lock:lock:db/*"}})
	for _, list := range []string{signalPrefix + "web/a", walrusSignalPrefix + "web/a"} {
		owner.expect(":1", "LPUSH", list, "1")
		for _, write := range []string{"LPUSH % 1", "LTRIM % 1 0", "DEL %", "PEXPIRE % 1"} {
			args := strings.Fields(strings.Replace(write, "%", list, 1))
			reader.expect("-NOPERM Permission denied: your access token lacks the permission lock:lock:web/a", args...)
			other.expect("-NOPERM", args...)
		}
		other.expect("-NOPERM", "LLEN", list)
		other.expect("-NOPERM", "BLPOP", list, "1")
		reader.expect(":1", "LLEN", list)
		owner.expect(":1", "DEL", list)
	}
}

func TestBreakingALockMaySignalItsWaiters(t *testing.T) {
	s := newServer(t)
	owner := s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:lock:web/*"}})
	operator := s.connectAs(&command.AccessToken{Name: "ops", Rights: []string{"break:lock:web/*"}})
	owner.expect("+OK", setNXCommand("lock:web/a", "mine")...)
	const forceRelease = `redis.call("del", KEYS[2]) redis.call("lpush", KEYS[2], 1) return redis.call("del", KEYS[1])`
	operator.expect(":1", "EVAL", forceRelease, "2", "lock:web/a", signalPrefix+"web/a")
	operator.expect("-NOPERM", "LPUSH", signalPrefix+"db/a", "1")
}

// The end of a lock delay is not a release, so no event announces it.
func TestBLPOPReturnsForEachSignalAndAtTheEndOfALockDelay(t *testing.T) {
	withServer(t, func(t *testing.T, s *testServer) {
		const list = signalPrefix + "a"
		delayed := &command.Acquire{Name: "lock:a", Key: service.NewKey(), Ttl: int64(time.Second), LockDelay: int64(9 * time.Second)}
		s.apply(command.FromAcquire(delayed), locktable.Granted)
		c, start := s.connect(), time.Now()
		c.expect(":2", "LPUSH", list, "1", "1")

		c.expect("["+list, "BLPOP", list, "1")
		c.expect("["+list, "BLPOP", list, "1")
		c.expect("*-1", "BLPOP", list, "2")
		c.expect("["+list, "BLPOP", list, "60")

		if waited := time.Since(start).Round(time.Second); waited != 10*time.Second {
			t.Errorf("the last BLPOP returned after %v, want 10s", waited)
		}
		time.Sleep(maxReserved) // lets the reservation end
	})
}
