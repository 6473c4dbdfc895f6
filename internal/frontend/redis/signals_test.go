package redis

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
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
