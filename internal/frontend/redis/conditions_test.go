package redis

import (
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// The key "a" has the value x and a minute left, and "h" is a persistent hash.
func TestCommandThatIsRejectedOrDoesNotMatchChangesNothing(t *testing.T) {
	const state = "return {redis.call('get', 'a'), redis.call('pttl', 'a'), redis.call('hget', 'h', 'me'), redis.call('dbsize')}"

	for request, want := range map[string]string{
		"DELEX a IFNE x":            ":0",
		"DELEX a IFEQ y":            ":0",
		"DELEX a IFEQ":              "-ERR syntax error",
		"DELEX h IFNE y":            "-WRONGTYPE",
		"EVAL a":                    "-ERR wrong number of arguments",
		"DELIFEQ a x y":             "-ERR wrong number of arguments",
		"SET a x IFNE x PX 5000":    "-ERR syntax error",
		"EXISTS a IFEQ x":           ":1",
		"SET a x IFEQ x NX PX 5000": "-ERR syntax error",
		"SET b x NX XX PX 5000":     "-ERR syntax error",
		"SET a x IFEQ":              "-ERR syntax error",
		"SET a x NX IFEQ x":         "-ERR syntax error",
		"SET " + tokenKeyPrefix + "a 1 NX PX 5000":   "-UNSUPPORTED",
		"SET b 1 NX XX 5000":                         "-ERR syntax error",
		"INCR " + tokenKeyPrefix + "{a}":             "-UNSUPPORTED",
		"WATCH " + tokenKeyPrefix + "a":              "-UNSUPPORTED",
		"WATCH " + markerPrefix + "a":                "-UNSUPPORTED",
		"PEXPIRE a 5000 NX":                          ":0",
		"PEXPIRE a 5000 NX LT":                       "-ERR NX and XX, GT or LT",
		"PEXPIRE a 5000 GT":                          ":0",
		"PEXPIRE a 90000 LT":                         ":0",
		"PEXPIRE h 5000 GT":                          ":0",
		"PEXPIRE h 5000 XX":                          ":0",
		"PERSIST b":                                  ":0",
		"PERSIST h":                                  ":0",
		"GETDEL b":                                   "$-1",
		"SET a y KEEPTTL PX 5000":                    "-ERR syntax error",
		"SET a y PX":                                 "-ERR syntax error",
		"MSETNX b 1 c":                               "-ERR wrong number of arguments",
		"HINCRBY h me -1":                            "-" + string(errCount),
		"FLUSHALL LATER":                             "-ERR syntax error",
		"PEXPIRE a 5000 NX XX":                       "-ERR NX and XX, GT or LT",
		"DEL a " + strings.Repeat("x", maxRequest+1): "-" + string(errTooLong),
	} {
		withServer(t, func(_ *testing.T, s *testServer) {
			c := s.connect()
			c.expectMulti("[+OK :1]", "SET a x PX 60000", "HINCRBY h me 1")

			c.expect(want, strings.Fields(request)...)

			c.expect("[x :60000 1 :2]", "EVAL", state, "0")
		})
	}
}

// A count that is lower than the client thinks would free the lock too early.
func TestCountOfHashChangesByOneAtMost(t *testing.T) {
	c := newServer(t).connect()
	for _, count := range []string{":1", ":2", ":3"} {
		c.expect(count, "HINCRBY", "a", "me", "1")
	}

	c.expect("-"+string(errCount), "HINCRBY", "a", "me", "2")
	c.expect("-"+string(errCount), "HINCRBY", "a", "me", "-2")
	c.expect("-"+string(errReplaceHash), "SET", "a", "x")
	c.expect("3", "HGET", "a", "me")
}

func TestKeysOfOneMultiLockAreDeletedOnlyTogether(t *testing.T) {
	s := newServer(t)
	s.apply(command.FromAcquire(&command.Acquire{
		Set:      []*command.SetMember{{Name: "a"}, {Name: "b"}},
		Key:      service.NewKey(),
		Ttl:      int64(time.Minute),
		Metadata: stringPrefix + "x",
	}), locktable.Granted)
	c := s.connect()

	c.expect("-"+string(errPartOfSet), "DEL", "a")
	c.expect(":2", "DEL", "a", "b")
	c.expect(":0", "DBSIZE")
}

// A Redis client's hash always has a session of its own, and its string never has one.
func TestLeaseThatImitatesAKeyIsForeign(t *testing.T) {
	s := newServer(t)
	session := service.NewKey()
	s.apply(command.FromOpenSession(&command.OpenSession{Id: session, Ttl: int64(time.Minute)}), locktable.Opened)
	for _, imitation := range []*command.Acquire{
		{Name: "string", Key: service.NewKey(), Session: session, Metadata: stringPrefix + "me"},
		{Name: "hash", Key: service.NewKey(), Ttl: int64(time.Minute), Metadata: hashPrefix + "me"},
	} {
		s.apply(command.FromAcquire(imitation), locktable.Granted)
	}
	c := s.connect()

	c.expect("-LOCKED", "PEXPIRE", "string", "1")
	c.expect("-LOCKED", "DEL", "hash")
	c.expect(":0", "HEXISTS", "hash", "me")
	c.expect("$-1", "LOCK.TOKEN", "string", "me")
}

func TestKeyExistsDuringItsLockDelay(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		delayed := &command.Acquire{Name: "a", Key: service.NewKey(), Ttl: int64(time.Second), LockDelay: int64(10 * time.Second)}
		s.apply(command.FromAcquire(delayed), locktable.Granted)
		time.Sleep(2 * time.Second)
		c := s.connect()

		c.expect(":9", "TTL", "a")
		c.expect("[a]", "KEYS", "*")
		c.expect("$-1", setNXCommand("a", "mine")...)
	})
}

func TestValueThatIsReplacedInItsTransactionGetsNoFencingToken(t *testing.T) {
	newServer(t).connect().expectMulti("[+OK $-1 +OK]", "SET a first", "LOCK.TOKEN a first", "SET a second")
}

func TestEmptyValueDiffersFromAnAbsentKey(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()
		c.expect("$-1", "SET", "a", "x", "IFEQ", "")
		c.expect("[:1]", "EVAL", "redis.call('set', 'a', '') return {redis.call('lock.token', 'a', '')}", "0")
		c.expect(":0", "SETNX", "a", "x")
		c.expect(":1", "DEL", "a")
		c.expect(":0", "EXISTS", "a")
	})
}

func TestFailedDeletionInMultiDeletesNothing(t *testing.T) {
	s := newServer(t)
	s.hold("a", "")
	s.holdNatively("foreign", 0)
	c := s.connect()

	c.expectMulti("[-LOCKED", "DEL a foreign")

	c.expect(":1", "EXISTS", "a")
}

func TestTransactionMayReadTheKeyOfAnotherIdentity(t *testing.T) {
	s := newServer(t)
	s.hold("theirs", "")
	c := s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:mine", "look:*"}})

	c.expectMulti("[x +OK]", "GET theirs", "SET mine 1")
}
