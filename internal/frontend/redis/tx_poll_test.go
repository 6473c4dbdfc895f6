package redis

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const hashLockScript = `if redis.call('exists', KEYS[1]) == 1 then return 0 end
	redis.call('hincrby', KEYS[1], 'me', 1) return redis.call('pexpire', KEYS[1], 30000)`

// keepQueued has three clients of another protocol take turns on each lock until stop is called.
func (s *testServer) keepQueued(work time.Duration, locks ...string) (turns *atomic.Int32, stop func()) {
	var stopped atomic.Bool
	var wg sync.WaitGroup
	turns = new(atomic.Int32)
	for i := range 3 * len(locks) {
		wg.Go(func() {
			for lock := locks[i%len(locks)]; !stopped.Load(); turns.Add(1) {
				key := s.holdNatively(lock, 10*time.Minute)
				time.Sleep(work)
				s.release(lock, key)
			}
		})
	}
	synctest.Wait()
	return turns, func() {
		stopped.Store(true)
		wg.Wait()
		time.Sleep(2 * time.Second) // lets the last reservation end
	}
}

func TestEveryShapeOfAcquireGetsTurns(t *testing.T) {
	const both = `for _, k in ipairs(KEYS) do if redis.call('exists', k) == 1 then return 0 end end
		for _, k in ipairs(KEYS) do redis.call('set', k, 'me', 'PX', 30000) end return 1`
	for name, tc := range map[string]struct {
		commands [][]string
		granted  string
	}{
		"hash":                  {[][]string{{"EVAL", hashLockScript, "1", "a"}}, ":1"},
		"one of two contended":  {[][]string{{"EVAL", both, "2", "a", "free"}}, ":1"},
		"two contended":         {[][]string{{"EVAL", both, "2", "b", "a"}}, ":1"},
		"MULTI":                 {[][]string{{"MULTI"}, setNXCommand("a", "me"), {"EXEC"}}, "[+OK]"},
		"MULTI with other keys": {[][]string{{"MULTI"}, setNXCommand("free", "me"), setNXCommand("a", "me"), {"EXEC"}}, "[+OK +OK]"},
	} {
		for connection, after := range map[string][][]string{"idle": nil, "shared": {{"PING"}}} {
			t.Run(name+"/"+connection, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newServer(t)
					c, turns := s.connect(), 0
					theirs, stop := s.keepQueued(20*time.Millisecond, "a", "b")
					for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
						if strings.Contains(strings.Join(c.pipeline(append(tc.commands, after...)...), " "), tc.granted) {
							turns++
							c.expect(":1", "EVAL", "return redis.call('del', 'a')", "0")
							c.do("EVAL", "return redis.pcall('delifeq', 'b', 'me')", "0")
						}
						c.do("DEL", "free")
					}
					stop()
					if each := int(theirs.Load()) / 6; 4*turns < each || 4*each < turns {
						t.Errorf("the poller had %d turns and each waiter %d, want them within a factor of 4", turns, each)
					}
					c.expect(":0", "DBSIZE")
				})
			})
		}
	}
}

// These clients try again only when a lease has ended, and the leases outlast any brief wait.
func TestClientThatWaitsForAMessageGetsATurn(t *testing.T) {
	const work = 10 * time.Second
	for name, acquire := range map[string]func(c, subscriber *testClient, goOn func() bool){
		"Redisson": func(c, subscriber *testClient, goOn func() bool) {
			c.expect(":0", "EVAL", hashLockScript, "1", "lock:a")
			subscriber.expect("[subscribe", "SUBSCRIBE", redissonChannel+"{lock:a}")
			for c.do("EVAL", hashLockScript, "1", "lock:a") != ":1" && goOn() {
				subscriber.reply()
			}
			_ = subscriber.conn.Close()
		},
		"python-redis-lock": func(c, _ *testClient, goOn func() bool) {
			for c.do(setNXCommand("lock:a", "me")...) != "+OK" && goOn() {
				c.do("BLPOP", signalPrefix+"a", "100")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(t)
				theirs, stop := s.keepQueued(work, "lock:a")
				defer stop()
				c := s.connect()
				acquire(c, s.peer(0).connect(), func() bool { return theirs.Load() <= 4 })
				c.expect(":1", "DEL", "lock:a")
			})
		})
	}
}

// While the client waits for "a", the condition of its script changes, and it sets another key.
func TestReservationThatTheCommandDoesNotUseIsRevoked(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		const script = "if redis.call('exists', 'moved') == 1 then return redis.call('set', 'b', 1) end return redis.call('set', 'a', 1, 'NX')"
		c, key := s.connect(), s.holdNatively("a", 0)
		c.send([]string{"EVAL", script, "0"})
		synctest.Wait()

		s.hold("moved", "")
		s.release("a", key)

		c.expectReply("+OK")
		c.expect("[$-1 1]", "MGET", "a", "b")
		s.holdNatively("a", 0)
	})
}

func TestScriptThatHasWaitedReturnsItsFencingToken(t *testing.T) {
	const lock = `if not redis.call('set', KEYS[1], 'me', 'NX', 'PX', 30000) then return 0 end
		return redis.call('lock.token', KEYS[1], 'me')`
	withServer(t, func(t *testing.T, s *testServer) {
		key, c := s.holdNatively("a", time.Minute), s.connect()
		c.send([]string{"EVAL", lock, "1", "a"})
		synctest.Wait()

		s.release("a", key)

		if got := c.reply(); got != ":2" {
			t.Errorf("got %s, want the second fencing token", got)
		}
	})
}
