package redis

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// peer returns another frontend on the same lock table, which stands for another node. Its reads and
// commits each take latency.
func (s *testServer) peer(latency time.Duration) *testServer {
	p := &testServer{Node: s.Node, t: s.t, frontend: New(slog.New(slog.DiscardHandler))}
	p.svc = service.New(p, func() {})
	p.afterRead = func() { time.Sleep(latency) }
	p.beforeWrite = func(string) { time.Sleep(latency) }
	return p
}

const incrementScript = "local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', KEYS[1], n) return n"

// extendScript adds to the TTL, like redis-py's Lock.extend.
const extendScript = "return redis.call('pexpire', KEYS[1], redis.call('pttl', KEYS[1]) + ARGV[1])"

// contend runs a command in a loop at a leader and two followers, with the given number of clients
// each, and returns how often it ran. No node may starve.
func (s *testServer) contend(clients int, args ...string) int64 {
	nodes := []*testServer{s.peer(5 * time.Millisecond), s.peer(11 * time.Millisecond), s.peer(12 * time.Millisecond)}
	commits, end := make([]atomic.Int64, len(nodes)), time.Now().Add(6*time.Second)
	var wg sync.WaitGroup
	for i := range clients * len(nodes) {
		c := nodes[i%len(nodes)].connect()
		wg.Go(func() {
			for time.Now().Before(end) {
				c.expect(":", args...)
				commits[i%len(nodes)].Add(1)
			}
		})
	}
	wg.Wait()
	leader, follower, other := commits[0].Load(), commits[1].Load(), commits[2].Load()
	if 3*min(follower, other) < leader {
		s.t.Errorf("%d clients per node: the followers made %d and %d commits, want a third of the leader's %d", clients, follower, other, leader)
	}
	return leader + follower + other
}

func TestFollowerGetsItsShareOfAContendedKey(t *testing.T) {
	for _, clients := range []int{1, 8} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t)
			want := strconv.FormatInt(s.contend(clients, "EVAL", incrementScript, "1", "n"), 10)
			if got := s.connect().do("GET", "n"); got != want {
				t.Errorf("the counter is %s after %s increments", got, want)
			}
		})
	}
}

func TestFollowerGetsItsShareOfAContendedTTL(t *testing.T) {
	for _, clients := range []int{1, 8} {
		for _, ttl := range []string{"1000", "60000"} {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(t)
				c := s.connect()
				c.expect("+OK", "SET", "a", "x", "PX", ttl)
				s.contend(clients, "EVAL", "return redis.call('pttl', KEYS[1]) > 0 and redis.call('pexpire', KEYS[1], ARGV[1])", "1", "a", ttl)
			})
		}
	}
}

func TestScriptFinishesWhileFastPathChangesItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		leader, follower := s.peer(time.Millisecond), s.peer(10*time.Millisecond)
		script := []string{"EVAL", "return redis.call('set', 'held', redis.call('exists', unpack(KEYS)))", "20"}
		var stop atomic.Bool
		var wg sync.WaitGroup
		for i := range 20 {
			c, name := leader.connect(), fmt.Sprint("busy", i)
			script = append(script, name)
			wg.Go(func() {
				for !stop.Load() {
					c.expect("+OK", setNXCommand(name, "x")...)
					c.expect(":1", "DELIFEQ", name, "x")
				}
			})
		}
		c := follower.connect()
		for range 5 {
			time.Sleep(5 * time.Millisecond)
			before := follower.batches.Load()
			c.expect("+OK", script...)
			if got := follower.batches.Load() - before; got > 4 {
				t.Errorf("the script took %d commits, want at most 4", got)
			}
		}
		stop.Store(true)
		wg.Wait()
	})
}

func TestRetryWithoutWritesGivesUpItsTicket(t *testing.T) {
	s := newServer(t)
	c, conflicts := s.connect(), 0
	s.beforeWrite = func(string) {
		switch conflicts++; conflicts {
		case 1:
			s.hold("b", "")
		case 2:
			s.hold("a", "")
		}
	}
	c.expect(":0", "EVAL", "redis.call('exists', 'b') return redis.call('setnx', 'a', 1)", "0")
	if conflicts != 3 || s.Tickets() != nil {
		t.Errorf("got %d commits and the tickets %v, want 3 and none", conflicts, s.Tickets().Records())
	}
}

func TestTicketOfFailedNodeDelaysReleasesButNotRenewals(t *testing.T) {
	for name, renewal := range map[string][]string{
		"fast path":        {"SET", "a", "x", "IFEQ", "x", "PX", "60000"},
		"general path":     {"PEXPIRE", "a", "60000"},
		"several keys":     {"EVAL", "for i = 1, #KEYS do if redis.call('get', KEYS[i]) == ARGV[1] then redis.call('pexpire', KEYS[i], ARGV[2]) end end return 1", "2", "a", "b", "x", "60000"},
		"acquire or renew": {"EVAL", "local v = redis.call('get', KEYS[1]) if not v or v == ARGV[1] then return redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2]) end return 0", "1", "a", "x", "60000"},
		"reads the TTL":    {"EVAL", extendScript, "1", "a", "1000"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(t)
				holder, other := s.connect(), s.connect()
				s.hold("a", "")
				// After a conflict, the holder's next transaction starts with precedence.
				s.beforeCommit(func() { s.hold("c", "") })
				holder.expect("+OK", "SET", "c", "y")

				s.apply(staleTicket(&command.TxnLock{Name: "a", Deadline: new(int64(0))}), locktable.Conflict)
				start := time.Now()
				other.send([]string{"DELIFEQ", "a", "x"})
				synctest.Wait() // the release is now in this node's retry queue
				if got := holder.do(renewal...); (got != ":1" && got != "+OK") || time.Since(start) > 0 {
					t.Errorf("the renewal returned %s after %v, want success without a wait", got, time.Since(start))
				}
				if got, took := other.reply(), time.Since(start); got != ":1" || took < locktable.TicketTTL || took > 2*locktable.TicketTTL {
					t.Errorf("the release returned %s after %v, want 1 after about %v", got, took, locktable.TicketTTL)
				}
			})
		})
	}
}

func TestLeaseOutlastsTicketOfFailedExtension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		c := s.connect()
		c.expect("+OK", "SET", "a", "x", "PX", "300")
		lock := &command.TxnLock{Name: "a", Holders: 1, RenewTtl: int64(time.Second)}
		if err := s.Read(t.Context(), func(table *locktable.Table, _ locktable.Time) {
			lock.Deadline = new(int64(table.Summary("a").Deadline))
		}); err != nil {
			t.Fatal(err)
		}
		s.apply(staleTicket(lock), locktable.Conflict)
		c.expect(":1", "EVAL", extendScript, "1", "a", "1000")
		c.expect("x", "GET", "a")
	})
}

func TestScriptThatKeepsConflictingLetsOthersPass(t *testing.T) {
	for _, sameNode := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t)
			scriptNode, holderNode := s.peer(10*time.Millisecond), s.peer(time.Millisecond)
			if sameNode {
				holderNode.frontend = scriptNode.frontend
			}
			key := s.holdNatively("hot", 0)
			scriptNode.beforeWrite = func(string) {
				s.release("hot", key)
				key = s.holdNatively("hot", 0)
			}
			holder, other := holderNode.connect(), scriptNode.connect()
			var wg sync.WaitGroup
			wg.Go(func() {
				other.expect("-BUSY", "EVAL", "return redis.call('set', 'out', redis.call('exists', 'job', 'hot'))", "0")
			})
			for range 10 {
				time.Sleep(333 * time.Millisecond)
				start := time.Now()
				holder.expectPipeline("+OK :1", setNXCommand("job", "x"), []string{"DELIFEQ", "job", "x"})
				if took := time.Since(start); took > time.Second {
					t.Errorf("an acquire and its release took %v, want at most a second", took)
				}
			}
			wg.Wait()
		})
	}
}

// staleTicket returns a transaction that conflicts, and so queues its ticket.
func staleTicket(lock *command.TxnLock) *command.Command {
	lock.Token = 1 << 50
	return command.FromTxn(&command.Txn{Ticket: 2, Locks: []*command.TxnLock{lock}})
}

func TestWatchSeesChangesThatWereUndone(t *testing.T) {
	settings := locktable.DefaultSettings()
	settings.MaxHistory = 1
	for name, commands := range map[string][]string{
		"lease that left the history": {"SET free 1", "DEL free", "SET other 1", "DEL other"},
		"set and delete in a script":  {"EVAL redis.call('set','free',1)redis.call('del','free') 0"},
		"count up and down":           {"HINCRBY held me 1", "HINCRBY held me -1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			s.apply(command.FromConfigure(&command.Configure{Settings: settings}), locktable.Done)
			watcher, other := s.connect(), s.connect()
			other.expect(":1", "HINCRBY", "held", "me", "1")
			watcher.expect("+OK", "WATCH", "free", "held")
			for _, command := range commands {
				other.do(strings.Fields(command)...)
			}
			watcher.expectMulti("*-1", "SET a 1")

			watcher.expect("+OK", "WATCH", "free", "held")
			other.expectPipeline("+OK :1", setNXCommand("unrelated", "x"), []string{"DEL", "unrelated"})
			watcher.expectMulti("[+OK]", "SET a 1")
		})
	}
}
