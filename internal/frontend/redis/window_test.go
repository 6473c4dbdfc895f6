package redis

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// lockCycle returns n commands that acquire distinct locks, and n that release them.
func lockCycle(n int) (acquires, releases [][]string) {
	for i := range n {
		key, value := fmt.Sprint("lock:", i), fmt.Sprintf("%032d", i)
		acquires = append(acquires, setNXCommand(key, value))
		releases = append(releases, []string{"EVALSHA", hashOf(releaseScript), "1", key, value})
	}
	return acquires, releases
}

func TestPipelinedCommandsShareLogEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // in virtual time, no clock tick adds an entry
		s := newServerWith(t, node.Config{Dir: t.TempDir()})
		c := s.connect()
		c.expect(hashOf(releaseScript), "SCRIPT", "LOAD", releaseScript)
		acquires, releases := lockCycle(64)
		for _, step := range []struct {
			commands [][]string
			reply    string
		}{{acquires, "+OK "}, {releases, ":1 "}} {
			synctest.Wait()
			before := s.Status().AppliedIndex
			c.expectPipeline(strings.TrimSpace(strings.Repeat(step.reply, 64)), step.commands...)
			synctest.Wait()
			if entries := s.Status().AppliedIndex - before; entries < 1 || entries > 2 {
				t.Errorf("64 times %s: got %d log entries, want 1 or 2", step.commands[0][0], entries)
			}
		}
	})
}

// The fast path must be indistinguishable from the general path, which MULTI forces.
func TestFastPathMatchesGeneralPath(t *testing.T) {
	scripts := []string{
		`if redis.call('get', KEYS[1]) == ARGV[1] then
			if ARGV[3] then return redis.call('del', KEYS[1]) end
			return redis.call('pexpire', KEYS[1], ARGV[2])
		end`,
		`if ARGV[2] == nil then return 7 end ` + releaseScript,
	}
	for script := range recognisedScripts {
		scripts = append(scripts, script)
	}
	slices.Sort(scripts)
	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		one := func(of ...string) string { return of[random.IntN(len(of))] }
		soon := fmt.Sprint(time.Now().Add(time.Hour).UnixMilli())
		next := func() []string {
			key, value := one("a", "b", "c", "native", "hash"), one("x", "x", "y", "\x00\xff", "", "held with the token 1")
			ttl := func() string { return one("60000", "60000", "900", soon, "0", "-1", "x", "99999999999999") }
			switch random.IntN(10) {
			case 0:
				return []string{"SET", key, value, "nx", one("PX", "ex", "PXAT"), ttl()}
			case 1:
				return []string{"SET", key, value, one("PX", "EX"), ttl(), one("NX", "NX", "XX")}
			case 2:
				return []string{"SET", key, value, "IFEQ", one("x", "y"), "PX", ttl()}
			case 3:
				return [][]string{{"DELEX", key, "IFEQ", value}, {"DELIFEQ", key, value}}[random.IntN(2)]
			case 4:
				return []string{one("GET", "PTTL"), key}
			}
			return []string{"EVAL", one(scripts...), "1", key, value, ttl(), ttl()}[:4+random.IntN(4)]
		}
		var clients [2]*testClient
		for i, s := range []*testServer{newServer(t), newServer(t)} {
			s.holdNatively("native", 0)
			clients[i] = s.connect()
			clients[i].expect(":1", "HINCRBY", "hash", "x", "1")
		}
		fast, general := clients[0], clients[1]
		for range 60 {
			var commands [][]string
			for range 1 + random.IntN(50) {
				// An acquire of the contended lock would wait, and let the TTLs of the servers
				// diverge.
				if cmd := next(); !slices.Contains(cmd, "native") || cmd[0] != "SET" && !strings.Contains(strings.ToLower(cmd[1]), "set") {
					commands = append(commands, cmd)
				}
			}
			for i, got := range fast.pipeline(commands...) {
				want := general.pipeline([]string{"MULTI"}, commands[i], []string{"EXEC"})[2]
				if "["+got+"]" != want {
					t.Fatalf("%q: got %s, want %s", commands[i], got, want)
				}
			}
		}
	})
}

func TestWindowKeepsOrder(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()
		release, renew := []string{"EVAL", releaseScript, "1", "a", "1"}, []string{"EVAL", renewScript, "1", "a", "1", "90000"}
		for range 2 { // the second time, the scripts are cached
			c.expectPipeline("+OK $-1 :1 1 :1 :0 :0 +OK :1",
				setNXCommand("a", "1"), setNXCommand("a", "2"), renew, []string{"GET", "a"}, release, release, renew,
				setNXCommand("a", "2"), []string{"DEL", "a"})
		}
	})
}

// The release needs the general path, and must still take effect before the acquire behind it.
func TestWindowRerunsReleaseOfAnotherIdentityInOrder(t *testing.T) {
	s := newServer(t)
	s.hold("a", locktable.Verified("db", ""))
	release := []string{"DELEX", "a", "IFEQ", "x"}
	web := s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:*"}})
	if got := web.pipeline(release, setNXCommand("a", "y")); !strings.HasPrefix(got[0], "-NOPERM") || got[1] != "$-1" {
		t.Errorf("without the break permission: got %q, want NOPERM and nil", got)
	}
	ops := s.connectAs(&command.AccessToken{Name: "ops", Rights: []string{"lock:*", "break:*"}})
	ops.expectPipeline("+OK :1 +OK +OK", setNXCommand("b", "y"), release, setNXCommand("c", "y"), setNXCommand("a", "y"))
}

func TestWindowChecksEachCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newServer(t).connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:web/*"}, MaxRequests: 3})
		tooLong := []string{"SET", "web/long", "x", "NX", "EX", "999999999"}
		got := c.pipeline(setNXCommand("web/a", "x"), setNXCommand("db/a", "x"), tooLong, setNXCommand("web/b", "x"), setNXCommand("web/c", "x"),
			[]string{"DELEX", "web/a", "IFEQ", "x"})
		for i, want := range []string{"+OK", "-NOPERM", "-ERR invalid expire time", "+OK", "-ERR", ":1"} {
			if !strings.HasPrefix(got[i], want) {
				t.Errorf("command %d: got %s, want %s", i, got[i], want)
			}
		}
	})
}

func TestScriptThatRenewsIsNotThrottled(t *testing.T) {
	scripts := map[string]string{
		"reads first": `local holder = redis.call('get', KEYS[1])
			if not holder then redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2]) return 2 end
			if holder ~= ARGV[1] then return 0 end
			return redis.call('pexpire', KEYS[1], ARGV[2])`,
		"sets first": `if redis.call('set', KEYS[1], ARGV[1], 'nx', 'px', ARGV[2]) then return 2 end
			if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
			return redis.call('pexpire', KEYS[1], ARGV[2])`,
	}
	for name, renewOrTake := range scripts {
		t.Run(name, func(t *testing.T) {
			withServer(t, func(t *testing.T, s *testServer) {
				c := s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:*"}, MaxRequests: 1})
				c.expect(":2", "EVAL", renewOrTake, "1", "held", "x", "1000") // uses up the quota

				c.expect(":1", "EVAL", renewOrTake, "1", "held", "x", "60000")
				c.expect(":60", "TTL", "held")

				c.expect("-ERR Rate limit exceeded", "EVAL", renewOrTake, "1", "free", "x", "60000")
				c.expect(":0", "EXISTS", "free")

				renew := []string{"EVAL", renewOrTake, "1", "held", "x", "60000"}
				c.expectPipeline(":1 :1 :0", renew, []string{"DELIFEQ", "held", "x"}, []string{"EXISTS", "held"})

				if got := s.svc.ThrottledRequests()["web"]; got != 1 {
					t.Errorf("%d requests count as throttled, want only the one that was rejected", got)
				}
			})
		})
	}
}

func TestCommandsRunAfterClientHasClosed(t *testing.T) {
	s := newServer(t)
	c := s.connect()
	c.expect("+OK", "MSET", "a", "x", "b", "x", "c", "x", "d", "x")
	c.send([]string{"DEL", "a"}, []string{"DEL", "b"}, []string{"DELIFEQ", "c", "x"}, []string{"MULTI"}, []string{"DEL", "d"}, []string{"EXEC"})
	_ = c.conn.Close()
	<-c.done
	s.connect().expect(":0", "DBSIZE")
}

func TestClientThatDoesNotReadBlocksOnlyItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		stuck, other := s.connect(), s.connect()
		acquires, _ := lockCycle(5000)
		go func() { _, _ = stuck.conn.Write(encode(acquires...)) }()
		synctest.Wait()
		other.expect("+OK", setNXCommand("mine", "x")...)
		if got := len(strings.Fields(other.do("KEYS", "lock:*"))); got > maxWindow {
			t.Errorf("got %d executed commands, want at most one window of %d", got, maxWindow)
		}
		_ = stuck.conn.Close()
		<-stuck.done
	})
}

func TestReplyIsSentBeforeNextCommandIsComplete(t *testing.T) {
	c := newServer(t).connect()
	input := encode(setNXCommand("a", "x"), setNXCommand("b", "x"))
	for _, part := range [][]byte{input[:len(input)-5], input[len(input)-5:]} {
		if _, err := c.conn.Write(part); err != nil {
			t.Fatal(err)
		}
		if got := c.reply(); got != "+OK" {
			t.Errorf("got %s, want +OK", got)
		}
	}
}

func TestTimeoutsDoNotAddUpWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		c, start := s.connect(), time.Now()
		c.expect("+OK", setNXCommand("a", "x")...)
		s.noQuorum.Store(true)
		get := []string{"GET", "a"}
		go func() {
			c.send([]string{"PING"}, get, setNXCommand("b", "x"), get, setNXCommand("c", "x"))
			time.Sleep(time.Second)
			c.send(get, []string{"PING"}) // arrives during the wait
		}()
		if got := c.reply(); got != "+PONG" || time.Since(start) != 0 {
			t.Errorf("got %s after %v, want +PONG before the server waits", got, time.Since(start))
		}
		for _, want := range []string{"-LOADING", "-LOADING", "-LOADING", "-LOADING", "-LOADING", "+PONG"} {
			if got := c.reply(); !strings.HasPrefix(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		if took := time.Since(start); took > quorumTimeout+time.Second {
			t.Errorf("the replies took %v, want one timeout of %v", took, quorumTimeout)
		}
		s.noQuorum.Store(false)
		c.expect("x", get...)
	})
}

// BenchmarkPipeline measures an acquire/release cycle without pipelining, and in pipelines of 64.
func BenchmarkPipeline(b *testing.B) {
	for name, depth := range map[string]int{"single": 1, "memory": 64, "durable": 64} {
		b.Run(name, func(b *testing.B) {
			var config node.Config
			if name == "durable" {
				config.Dir = b.TempDir()
			}
			c := newServerWith(b, config).connect()
			c.do("SCRIPT", "LOAD", releaseScript)
			acquires, releases := lockCycle(depth)
			requests, replies := [][]byte{encode(acquires...), encode(releases...)}, make([]byte, depth*len("+OK\r\n"))
			c.pipeline(append(acquires, releases...)...) // grows the read buffer
			b.ReportAllocs()
			b.ResetTimer()
			for i := 0; i < b.N; i += depth {
				for j, reply := range []string{"+OK\r\n", ":1\r\n"} {
					_, _ = c.conn.Write(requests[j])
					if _, err := io.ReadFull(c.in, replies[:depth*len(reply)]); err != nil || string(replies[:len(reply)]) != reply {
						b.Fatalf("got %q and error %v, want %q", replies, err, reply)
					}
				}
			}
		})
	}
}
