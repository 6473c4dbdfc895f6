package redis

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// stop force-releases the lock without ending its lease at once.
func (s *testServer) stop(lock string) {
	s.t.Helper()
	s.apply(command.FromBreak(&command.Break{Name: lock, UpToToken: 1 << 60, Reason: "a test", Stop: true}), locktable.Released)
}

// expectExpiryOfKey checks that the key "a" is taken for another minute, and no longer.
func (c *testClient) expectExpiryOfKey() {
	c.t.Helper()
	time.Sleep(59 * time.Second)
	c.expect("$-1", setNXCommand("a", "next")...)
	time.Sleep(time.Second)
	c.expect("+OK", setNXCommand("a", "next")...)
}

const renewEachScript = `for _, key in ipairs(KEYS) do
	if redis.call('get', key) == ARGV[1] then redis.call('pexpire', key, ARGV[2]) end end`

// The holder's value no longer matches on any path, and nothing renews, replaces or deletes the key.
func TestStoppingKeyLooksLikeAnotherProtocols(t *testing.T) {
	const acquireOrRenew = `local value = redis.call('get', KEYS[1])
		if value == ARGV[1] then redis.call('pexpire', KEYS[1], ARGV[2]) return true end
		if not value then redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2]) return true end
		return false`
	for name, test := range map[string]struct {
		command []string
		want    string
	}{
		"GET":              {[]string{"GET", "a"}, foreignValuePrefix + "1"},
		"PTTL":             {[]string{"PTTL", "a"}, ":60000"},
		"LOCK.TOKEN":       {[]string{"LOCK.TOKEN", "a", "mine"}, "$-1"},
		"SET NX":           {setNXCommand("a", "mine"), "$-1"},
		"SET":              {[]string{"SET", "a", "mine"}, "-LOCKED"},
		"PEXPIRE":          {[]string{"PEXPIRE", "a", "90000"}, "-LOCKED"},
		"DEL":              {[]string{"DEL", "a"}, "-LOCKED"},
		"FLUSHALL":         {[]string{"FLUSHALL"}, "+OK"},
		"release script":   {[]string{"EVAL", releaseScript, "1", "a", "mine"}, ":0"},
		"renewal script":   {[]string{"EVAL", renewScript, "1", "a", "mine", "90000"}, ":0"},
		"acquire or renew": {[]string{"EVAL", acquireOrRenew, "1", "a", "mine", "90000"}, "$-1"},
		"renew each key":   {[]string{"EVAL", renewEachScript, "1", "a", "mine", "90000"}, "$-1"},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, func(_ *testing.T, s *testServer) {
				c := s.connect()
				c.expect("+OK", setNXCommand("a", "mine")...)
				s.stop("a")

				c.expect(test.want, test.command...)
				c.expectExpiryOfKey()
			})
		})
	}
}

func TestStoppingKeyDoesNotKeepACommandFromTheNextKey(t *testing.T) {
	for name, test := range map[string]struct {
		command       []string
		want, wantTTL string
	}{
		"FLUSHALL":       {[]string{"FLUSHALL"}, "+OK", ":-2"},
		"renew each key": {[]string{"EVAL", renewEachScript, "2", "a", "b", "mine", "90000"}, "$-1", ":90"},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, func(_ *testing.T, s *testServer) {
				c := s.connect()
				c.expect("+OK", setNXCommand("a", "mine")...)
				c.expect("+OK", setNXCommand("b", "mine")...)
				s.stop("a")

				c.expect(test.want, test.command...)
				c.expect(test.wantTTL, "TTL", "b")
				c.expectExpiryOfKey()
			})
		})
	}
}

// Redisson's watchdog checks for its field before it renews.
func TestStoppingHashLosesItsField(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()
		c.expectMulti("[:1 :1]", "HINCRBY a mine 1", "PEXPIRE a 60000")
		s.stop("a")

		c.expect(":0", "HEXISTS", "a", "mine")
		c.expect("-LOCKED", "HINCRBY", "a", "mine", "1")
		c.expect("[0 [a]]", "SCAN", "0", "TYPE", "string")
		c.expectExpiryOfKey()
	})
}

func TestTransactionThatHasReadTheKeyNoticesThatItIsStopping(t *testing.T) {
	const renewInGeneralPath = `local value = redis.call('get', KEYS[1])
		if string.upper(value) == 'MINE' then return redis.call('pexpire', KEYS[1], 90000) end
		return 0`
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()
		c.expect("+OK", setNXCommand("a", "mine")...)
		s.afterRead = func() {
			s.afterRead = nil
			s.stop("a")
		}

		c.expect(":0", "EVAL", renewInGeneralPath, "1", "a")
		c.expectExpiryOfKey()
	})
}

func TestWatchNoticesThatTheKeyIsStopping(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()
		c.expect("+OK", setNXCommand("a", "mine")...)
		c.expect("+OK", "WATCH", "a")
		s.stop("a")

		c.expectMulti("*-1", "PEXPIRE a 90000")
		c.expectExpiryOfKey()
	})
}
