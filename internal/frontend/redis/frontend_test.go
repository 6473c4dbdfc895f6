package redis

import (
	"fmt"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// A client with a certificate has no password that it could send again after RESET.
func TestResetKeepsCertificateIdentity(t *testing.T) {
	s := newServer(t)
	s.svc.SetAPIKey("secret")
	caller, err := s.svc.Identify("secret")
	if err != nil {
		t.Fatal(err)
	}
	c := s.connectWith(caller) // as the listener does for a certificate
	for range 2 {
		c.expect("+PONG", "PING")
		c.expect("+OK", "AUTH", "secret")
		c.expect("+RESET", "RESET")
	}
	c.expect("+PONG", "PING")
}

func TestStatusReplyCannotInjectReplies(t *testing.T) {
	newServer(t).connect().expect("+a  +b", "EVAL", "return redis.status_reply(ARGV[1])", "0", "a\r\n+b")
}

// phpredis returns false for an error that starts with ERR, and throws for other codes. Libraries
// that probe for a newer command rely on ERR.
func TestDataCommandsFailWithTheirOwnErrorCode(t *testing.T) {
	c := newServer(t).connect()
	for _, command := range []string{"INCR a", "INCRBY a 1", "DECRBY a 1", "ZADD a 1 x", "HMSET a f 1", "LPUSH a x", "RPUSH a x", "LLEN a", "SADD a x", "BLPOP a 1", "HINCRBY a f 5"} {
		c.expect("-UNSUPPORTED ", strings.Fields(command)...)
	}
	c.expect("-UNSUPPORTED ", "EVAL", "return redis.call('incr', KEYS[1])", "1", "a")
	for _, command := range []string{"SPUBLISH a x", "PUBSUB SHARDNUMSUB", "WAITAOF 0 0 0", "SENTINEL masters", "LOLWUT"} {
		c.expect("-ERR unknown command", strings.Fields(command)...)
	}
}

func TestErrorsDoNotSpeakOfLockKeys(t *testing.T) {
	errs := []error{service.BackendError(t.Context(), node.ErrUnknown)}
	for _, code := range []locktable.Code{locktable.KeySpent, locktable.ModeMismatch} {
		errs = append(errs, apierr.FromOutcome(&locktable.Outcome{Code: code}))
	}
	foreignTerms := regexp.MustCompile("lock key|is safe|session|slots")
	for _, err := range errs {
		if got := string(toErrorReply(err)); foreignTerms.MatchString(got) {
			t.Errorf("got %q, want an error in the terms of Redis", got)
		}
	}
}

func TestPingFailsWithoutQuorumButWaitsOutAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		c := s.connect()
		s.unready.Store(true)
		s.noQuorum.Store(true)
		c.expect("-LOADING", "PING")
		s.noQuorum.Store(false)
		c.expect("-LOADING This node is not ready", "PING")
		s.afterRead = func() { s.unready.Store(false) }
		c.expect("+PONG", "PING")
	})
}

func TestAuxKeysExpireAndAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys auxKeys
		keys.write("a", value{exists: true, text: "1", ttl: 20 * time.Second}, 0)
		keys.write("b", value{exists: true, text: "2", ttl: time.Hour}, 0)
		time.Sleep(19 * time.Second)
		if got, want := keys.read("a").value, (value{exists: true, text: "1", ttl: time.Second}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		time.Sleep(time.Second)
		keys.write("b", value{}, 0)
		if expired, deleted := keys.read("a"), keys.read("b"); expired.exists || deleted.exists {
			t.Errorf("got %+v after expiry and %+v after deletion, want neither to exist", expired, deleted)
		}
		for i := range 3 * maxAuxKeys {
			keys.write(strconv.Itoa(i), value{exists: true, ttl: time.Hour}, 0)
		}
		if len(keys.byName) > maxAuxKeys {
			t.Errorf("got %d keys, want at most %d", len(keys.byName), maxAuxKeys)
		}
	})
}

func TestMetadataRoundTrip(t *testing.T) {
	for _, text := range []string{"", "plain", "ADDED:2026-12-18T10:00:00@host", "\x00\xff", `"quoted"`, " blanks ", "two\nlines", "ü🔒", `back\slash`} {
		for _, v := range []value{{text: text}, {text: text, hash: true}} {
			if got, ok := parseMetadata(v.metadata()); !ok || got != v {
				t.Errorf("got %+v, want %+v", got, v)
			}
		}
		if _, got := nameAndMetadata([]byte("a"), []byte(text)); got != (value{text: text}).metadata() {
			t.Errorf("fast path: got %q, want %q", got, value{text: text}.metadata())
		}
	}
	if _, ok := parseMetadata("something else"); ok {
		t.Error("another protocol's metadata was accepted as a Redis value")
	}
}

// Libraries use random bytes as values. If two of them were stored alike, one client could release
// the lock of another.
func TestValueIsStoredExactly(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()
		for _, text := range []string{"\xff", " x", "x ", "two\nlines", "\x7f", "\u202e"} {
			c.expectPipeline("+OK "+text+" :1", setNXCommand("a", text), []string{"GET", "a"}, []string{"DELIFEQ", "a", text})
		}
	})
}

// A client may go on to delete the keys that it has listed.
func TestListingReturnsOnlyMatchingKeys(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		s.hold("a:theirs", "")
		s.hold("a:mine", "")

		s.connect().expectMulti("[+OK [a:mine]]", "SET b:theirs 1", "KEYS *:mine")
	})
}

func TestMultiMemoryIsLinear(t *testing.T) {
	c := newServer(t).connect()
	c.expect("+OK", "MULTI")
	const n = 1000
	for i := range n {
		c.expect("+QUEUED", "GET", "k"+strconv.Itoa(i))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c.expect("[", "EXEC")
	runtime.ReadMemStats(&after)
	if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 30 {
		t.Errorf("%d commands allocated %d MB, want at most 30", n, mb)
	}
}

func TestScriptSizeLimit(t *testing.T) {
	c := newServer(t).connect()
	largest := "return 1 --" + strings.Repeat("x", 64<<10-len("return 1 --"))
	c.expect(":1", "EVAL", largest, "0")
	c.expect("-ERR script has 65537 bytes", "EVAL", largest+"x", "0")
	c.expect("-ERR script has 65537 bytes", "SCRIPT", "LOAD", largest+"x")
}

// More keys than fit a page of a listing, or a Txn.
func TestManyKeys(t *testing.T) {
	s := newServer(t)
	c, del := s.connect(), []string{"DEL"}
	const n = locktable.MaxTxnLocks + 1
	for i := range n {
		del = append(del, fmt.Sprint("k", i))
		s.hold(del[i+1], "")
	}
	c.expect(fmt.Sprint(":", n), "DBSIZE")
	if got := len(strings.Fields(c.do("KEYS", "*"))); got != n {
		t.Errorf("KEYS returned %d keys, want %d", got, n)
	}
	c.expect("-"+string(errTooLarge), "EVAL", "return redis.call('flushall')", "0")
	c.expectMulti("-"+string(errTooLarge), "FLUSHALL", "SET a 1")
	c.expect(fmt.Sprint(":", n), del...)
	c.expect(":0", "DBSIZE")
}

// Nobody holds the key, but a multi-lock request waits for it together with another lock.
func TestFreeKeyWithWaitingMultiLock(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		s.hold("other", "")
		both := &command.Acquire{Key: service.NewKey(), Ttl: int64(time.Minute), Wait: int64(time.Minute), Set: []*command.SetMember{{Name: "free"}, {Name: "other"}}}
		s.apply(command.FromAcquire(both), locktable.Waiting)
		c := s.connect()
		c.expect("-"+string(errUnavailableKey), setNXCommand("free", "1")...)
		c.expect("-"+string(errUnavailableKey), "SET", "free", "1")
	})
}

func TestListingsSeeUncommittedWrites(t *testing.T) {
	c := newServer(t).connect()
	c.expect("+OK", "SET", "old", "1")
	c.expectMulti("[+OK +OK [new] :1 [new] [0 [new]] :1 +OK [] :0 +OK]",
		"SET new 1", "SET "+markerPrefix+"{a} 1", "KEYS n*", "DEL old", "KEYS *", "SCAN 0", "DBSIZE", "FLUSHALL", "KEYS *", "DBSIZE", "SET last 1")
	c.expect("[last]", "KEYS", "*")
	c.expect("[[new last] :0]", "EVAL", `redis.call('set', 'new', 1) local all = redis.call('keys', '*') redis.call('flushdb') return {all, redis.call('dbsize')}`, "0")
	c.expect(":0", "DBSIZE")
}

// Returning the previous holder's fencing token would let that holder's late writes through.
func TestFencingTokenOfKeySetInSameTransaction(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		s.hold("job", "")
		c := s.connect()
		c.expect(":1", "LOCK.TOKEN", "job", "x")
		c.expectMulti("[:1 +OK :2 +OK :3 +OK $-1 :1]",
			"LOCK.TOKEN job x", "SET free 1", "LOCK.TOKEN free 1", "SET job 1", "LOCK.TOKEN job 1", "SET brief 1", "LOCK.TOKEN brief 1", "DEL brief")
		c.expect(":3", "LOCK.TOKEN", "job", "1")
		const set = "redis.call('set', 'job', 2) local token = redis.call('lock.token', 'job', 2) "
		c.expect("[:4]", "EVAL", set+"return {token}", "0")
	})
}

// With its successor's fencing token, a holder that has lost the lock could write through any fence.
func TestFormerHolderGetsNoFencingToken(t *testing.T) {
	const script = "return {redis.call('lock.token', 'job', 'former')}"

	for name, acquire := range map[string]func(c *testClient, value string){
		"string": func(c *testClient, value string) { c.expect("+OK", "SET", "job", value, "NX") },
		"hash":   func(c *testClient, value string) { c.expect(":1", "HINCRBY", "job", value, "1") },
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, func(_ *testing.T, s *testServer) {
				former, next := s.connect(), s.connect()
				acquire(former, "former")
				former.expect(":1", "PEXPIRE", "job", "1000")
				former.expect(":1", "LOCK.TOKEN", "job", "former")

				time.Sleep(2 * time.Second)
				former.expect("$-1", "LOCK.TOKEN", "job", "former")

				acquire(next, "next")
				next.expect(":2", "LOCK.TOKEN", "job", "next")
				former.expect("$-1", "LOCK.TOKEN", "job", "former")
				former.expect("[$-1]", "EVAL", script, "0")
				former.expectMulti("[$-1]", "LOCK.TOKEN job former")
			})
		})
	}
}

func TestRedissonFencedLockReturnsFencingToken(t *testing.T) {
	const lock = `
		if redis.call('exists', KEYS[1]) == 1 and redis.call('hexists', KEYS[1], ARGV[1]) == 0 then return 'held' end
		local token = redis.call('incr', KEYS[2])
		redis.call('hincrby', KEYS[1], ARGV[1], 1)
		redis.call('pexpire', KEYS[1], 60000)
		return {-1, token}`
	withServer(t, func(_ *testing.T, s *testServer) {
		s.hold("unrelated", "")
		c, counter := s.connect(), tokenKeyPrefix+"{a}"
		c.expect("$-1", "GET", counter)
		c.expect("[:-1 :2]", "EVAL", lock, "2", "a", counter, "me")
		c.expect("[:-1 :2]", "EVAL", lock, "2", "a", counter, "me") // reentrant
		c.expect("held", "EVAL", lock, "2", "a", counter, "you")
		c.expect("2", "GET", counter)
		c.expect(":1", "DEL", "a", counter)
		c.expect("2", "GET", counter)
		c.expect("[:-1 :3]", "EVAL", lock, "2", "a", counter, "you")
		c.expect("[:-1 :4]", "EVAL", lock, "2", "{b}:c", tokenKeyPrefix+"{b}:c", "me")
		c.expect("[:-1 :5]", "EVAL", lock, "2", "{d}", tokenKeyPrefix+"{d}", "me")
		c.expect("5", "GET", tokenKeyPrefix+"{d}")
	})
}

func TestKeyBelowSubtreeLockLooksHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		tree := &command.Acquire{Name: "a/", Tree: true, Key: service.NewKey(), Ttl: int64(time.Minute)}
		s.apply(command.FromAcquire(tree), locktable.Granted)
		c := s.connect()
		c.expect("$-1", setNXCommand("a/b", "x")...)
		c.expect(":0", "SETNX", "a/b", "x")
		c.expect(":0", "DELEX", "a/b", "IFEQ", "x")
		c.expect("-LOCKED", "SET", "a/b", "x")
		c.expect(fmt.Sprint(":", subtreeRecheck.Milliseconds()), "PTTL", "a/b")
		c.send(setNXCommand("a/b", "x")) // waits briefly in the queue
		synctest.Wait()
		s.release("a/", tree.GetKey())
		if got := c.reply(); got != "+OK" {
			t.Errorf("after the subtree lock was released: got %s, want +OK", got)
		}
	})
}

// A request with a head start overtakes a poller, which gets the lock afterwards.
func TestPollerQueuesBehindAHeadStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		holder := s.holdNatively("db", 0)
		urgent := &command.Acquire{Name: "db", Key: service.NewKey(), Ttl: int64(time.Minute), Wait: int64(time.Minute), HeadStart: int64(time.Hour)}
		c := s.connect()
		c.send(setNXCommand("db", "x")) // waits briefly in the queue
		synctest.Wait()
		s.apply(command.FromAcquire(urgent), locktable.Waiting)
		s.release("db", holder)
		if got := c.reply(); got != "$-1" {
			t.Errorf("with an urgent waiter ahead: got %s, want $-1", got)
		}
		c.send(setNXCommand("db", "x"))
		synctest.Wait()
		s.release("db", urgent.GetKey())
		if got := c.reply(); got != "+OK" {
			t.Errorf("after the urgent lease: got %s, want +OK", got)
		}
	})
}
