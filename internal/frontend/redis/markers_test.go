package redis

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// enterCommand and leaveCommand work like the lock and the unlock of Redisson.
var enterCommand = []string{"EVAL", "local n = redis.call('hincrby', KEYS[1], 'me', 1) redis.call('pexpire', KEYS[1], 600000) return n", "1", "a"}

func leaveCommand(request string) []string {
	const script = `
		local earlier = redis.call('get', KEYS[2])
		if earlier then return earlier end
		if redis.call('hexists', KEYS[1], 'me') == 0 then return 'not held' end
		local result = 'still held'
		if redis.call('hincrby', KEYS[1], 'me', -1) == 0 then
			redis.call('del', KEYS[1])
			result = 'released'
		end
		redis.call('set', KEYS[2], result, 'px', 20000)
		return result`
	return []string{"EVAL", script, "2", "a", markerPrefix + request}
}

func TestUnlockCanBeRetriedAtAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		first, second := s.connect(), s.peer(0).connect()
		first.expect(":1", enterCommand...)
		first.expect(":2", enterCommand...)
		s.loseOutcomes.Store(true)
		first.expect(unknownOutcome, leaveCommand("inner")...)
		second.expect("still held", leaveCommand("inner")...)
		second.expect("1", "HGET", "a", "me")
		second.expect("released", leaveCommand("outer")...)
		first.expect("released", leaveCommand("outer")...)
		time.Sleep(20 * time.Second)
		first.expect("not held", leaveCommand("outer")...)
	})
}

// A node stalls between its read and its commit. Meanwhile the client retries elsewhere, deletes the
// marker and locks again, so that the lock is as the first node has read it.
func TestLateCopyOfUnlockChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		first, second := s.connect(), s.peer(0).connect()
		first.expect(":1", enterCommand...)
		first.expect(":2", enterCommand...)
		s.beforeCommit(func() {
			second.expect("still held", leaveCommand("inner")...)
			second.expect(":1", "DEL", markerPrefix+"inner")
			second.expect(":2", enterCommand...)
		})
		first.expect("still held", leaveCommand("inner")...)
		first.expect("2", "HGET", "a", "me")
	})
}

// The first copy of an unlock commits between two reads of its retry. The retry must not combine
// the missing marker with the released lock, and conclude that the lock was lost.
func TestRetriedUnlockSeesMarkerAndLockAtTheSameTime(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		const retry = "return redis.call('get', ARGV[1]) or redis.call('hget', 'a', 'me') or 'not held'"
		first, second := s.peer(0).connect(), s.connect()
		second.expect(":1", enterCommand...)
		s.afterRead = sync.OnceFunc(func() { first.expect("released", leaveCommand("only")...) })

		second.expect("released", "EVAL", retry, "0", markerPrefix+"only")
	})
}

func TestMarkerBehavesAsAKeyOnItsOwnNode(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c, marker := s.connect(), markerPrefix+"1"
		for _, n := range []string{":1", ":2", ":3"} {
			c.expect(n, enterCommand...)
		}
		c.expect("still held", leaveCommand("1")...)
		c.expect("still held", leaveCommand("1")...)
		c.expect(":20000", "PTTL", marker)
		c.expect(":1", "DEL", marker)
		c.expect(":0", "DEL", marker)
		c.expect("$-1", "GET", marker)
		c.expect("still held", leaveCommand("1")...)
		c.expectMulti("[:1 :0]", "DEL "+marker, "EXISTS "+marker)
		c.expect("released", leaveCommand("1")...)
		c.expect("released", "GET", marker)
	})
}

func TestMarkersBelongToAnIdentity(t *testing.T) {
	s := newServer(t)
	web := s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:*"}})
	web.expect(":1", enterCommand...)
	web.expect("released", leaveCommand("1")...)
	s.connectAs(&command.AccessToken{Name: "db", Rights: []string{"lock:*"}}).expect("not held", leaveCommand("1")...)
}

func TestWritesThatCannotBeReplicatedAreRefused(t *testing.T) {
	c, marker := newServer(t).connect(), markerPrefix+"1"
	c.expect("-"+string(errMarkerAlone), setNXCommand(marker, "x")...)
	c.expect("-"+string(errMarkerTooLong), "MSET", "b", "x", marker, strings.Repeat("x", locktable.MaxMarkerValue+1))
	c.expect("-"+string(errAuxKeyTooLong), "MSET", "b", "x", marker+strings.Repeat("x", maxAuxKeyBytes), "x")
	c.expect(":1", enterCommand...)
	c.expect("released", leaveCommand("1")...)
	c.expect("-"+string(errMarkerDeleted), "EVAL", "redis.call('set', 'b', 1) return redis.pcall('del', KEYS[1])", "1", marker)
	for _, list := range []string{signalPrefix + "a", walrusSignalPrefix + "a"} {
		c.expect("-UNSUPPORTED keys that start with", setNXCommand(list, "x")...)
	}
	c.expect(":0", "DBSIZE")
}

func TestScriptCannotActOnSignalList(t *testing.T) {
	c, list := newServer(t).connect(), signalPrefix+"a"
	c.expect(":1", "EVAL", "redis.call('del', KEYS[1]) redis.call('lpush', KEYS[1], 1) redis.call('ltrim', KEYS[1], 0, 0) return redis.call('pexpire', KEYS[1], 9000)", "1", list)
	for _, test := range []string{"redis.call('llen', KEYS[1]) == 1", "redis.call('lpush', KEYS[1], 1) > 1", "redis.call('exists', 'b', KEYS[1]) == 1", "redis.pcall('get', KEYS[1])"} {
		if got := c.do("EVAL", "if "+test+" then redis.call('set', 'b', 1) end", "1", list); !strings.Contains(got, localReason) {
			t.Errorf("%s: got %s, want an error that names the cause", test, got)
		}
	}
	c.expect(":1", "LLEN", list)
	c.expect(":0", "EXISTS", "b")
}
