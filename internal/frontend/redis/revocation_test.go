package redis

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// A client that reads its own value holds the lock. These tests check that no such lease is revoked,
// and that a rejected client never finds its value.

const unknownOutcome = "-ERR the outcome is unknown"

// acquireShapes has a command for each way in which the frontend sets the key "a" to "mine".
var acquireShapes = map[string][]string{
	"SET NX":       setNXCommand("a", "mine"),
	"set or renew": {"EVAL", "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) end return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])", "1", "a", "mine", "60000"},
	"SETNX":        {"SETNX", "a", "mine"},
	"two keys":     {"MSETNX", "a", "mine", "b", "mine"},
}

// expectKept checks that the key "a" has the value "mine", and keeps it.
func (s *testServer) expectKept() {
	s.t.Helper()
	time.Sleep(30 * time.Second)
	s.connect().expect("mine", "GET", "a")
}

func TestKeyIsKeptAfterUnknownOutcome(t *testing.T) {
	for name, acquire := range acquireShapes {
		t.Run(name, func(t *testing.T) {
			withServer(t, func(_ *testing.T, s *testServer) {
				c := s.connect()
				s.loseOutcomes.Store(true)
				c.expect(unknownOutcome, acquire...)
				s.expectKept()
			})
		})
	}
}

func TestKeyIsKeptAfterUndeliveredReply(t *testing.T) {
	for name, acquire := range acquireShapes {
		t.Run(name, func(t *testing.T) {
			withServer(t, func(_ *testing.T, s *testServer) {
				c := s.connect()
				c.send(acquire)
				synctest.Wait()
				s.connect().expect("mine", "GET", "a")
				_ = c.conn.Close()
				s.expectKept()
			})
		})
	}
}

func TestKeysAreKeptAfterPartialWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		c := s.connect()
		c.send(setNXCommand("b", "mine"), setNXCommand("a", "mine"))
		if _, err := io.ReadFull(c.conn, make([]byte, len("+OK\r\n+O"))); err != nil {
			t.Fatal(err)
		}
		_ = c.conn.Close()
		s.expectKept()
	})
}

// onGrant is a backend that calls a function when a waiter has been granted its lock.
type onGrant struct {
	*testServer
	f func()
}

func (b onGrant) Acquire(ctx context.Context, a node.Queued, p node.Policy) (locktable.Outcome, error) {
	out, err := b.testServer.Acquire(ctx, a, p)
	if out.Code == locktable.Granted {
		b.f()
	}
	return out, err
}

// Between its grant and the reply, a waiter is interrupted by another command, or disconnects.
func TestWaiterThatGivesUpNeverShowsItsValue(t *testing.T) {
	for name, interrupt := range map[string]func(c *testClient){
		"input":      func(c *testClient) { c.send([]string{"PING"}) },
		"disconnect": func(c *testClient) { _ = c.conn.Close() },
	} {
		for _, shape := range []string{"SET NX", "SETNX"} {
			t.Run(name+"/"+shape, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newServer(t)
					other, key, granted := s.connect(), s.holdNatively("a", 0), false
					var c *testClient
					s.svc = service.New(onGrant{s, func() {
						granted = true
						other.expect(foreignValuePrefix, "GET", "a")
						interrupt(c)
						time.Sleep(time.Millisecond)
					}}, func() {})
					c = s.connect()
					c.send(acquireShapes[shape])
					synctest.Wait()
					s.release("a", key)
					time.Sleep(10 * time.Millisecond)
					if got := c.reply(); !granted || got == "+OK" || got == ":1" {
						t.Errorf("got %s, and granted is %v; want a rejection after a grant", got, granted)
					}
					other.expect(":0", "EXISTS", "a")
				})
			})
		}
	}
}

// The placeholder becomes the client's lease, on every kind of lock that a client can wait for.
func TestWaiterGetsItsValueAndFullTTL(t *testing.T) {
	for name, limit := range map[string]*command.PutLimit{"mutex": nil, "semaphore": {Name: "a", Slots: 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(t)
				var keys []string
				if limit != nil {
					s.apply(command.FromPutLimit(limit), locktable.Done)
				}
				for range max(1, limit.GetSlots()) {
					keys = append(keys, s.holdNatively("a", 0))
				}
				c := s.connect()
				c.send([]string{"SET", "a", "mine", "NX", "EX", "600"})
				synctest.Wait()
				s.release("a", keys[0])
				if got := c.reply(); got != "+OK" {
					t.Fatalf("got %s, want +OK", got)
				}
				for _, key := range keys[1:] {
					s.release("a", key)
				}
				c.expect(":600", "TTL", "a")
				s.expectKept()
			})
		})
	}
}

func TestWaiterIsToldOfUnknownOutcome(t *testing.T) {
	for _, shape := range []string{"SET NX", "SETNX"} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t)
			c, key := s.connect(), s.holdNatively("a", 0)
			c.send(acquireShapes[shape])
			synctest.Wait()
			s.loseOutcomes.Store(true)
			s.release("a", key)
			c.expectReply(unknownOutcome)
			s.expectKept()
		})
	}
}

// The reservation is granted between the rejection of an acquire and its poll.
func TestClaimOfReservationIsToldOfUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		c, key := s.connect(), s.holdNatively("a", 0)
		for range 2 {
			time.Sleep(100 * time.Millisecond)
			c.expectPipeline("$-1 +PONG", setNXCommand("a", "mine"), []string{"PING"})
		}
		synctest.Wait()
		s.beforeWrite = func(string) {
			s.release("a", key)
			time.Sleep(time.Millisecond)
			s.beforeWrite = func(string) { s.loseOutcomes.Store(true) }
		}
		c.expect(unknownOutcome, setNXCommand("a", "mine")...)
		s.expectKept()
	})
}

// The reservation is granted between the rejection of the acquire and its reply.
func TestClaimOfReservationIsToldOfItsSuccess(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c, key := s.connect(), s.holdNatively("a", 0)
		for range 2 {
			time.Sleep(100 * time.Millisecond)
			c.expectPipeline("$-1 +PONG", setNXCommand("a", "mine"), []string{"PING"})
		}
		synctest.Wait()
		s.beforeWrite = func(string) {
			s.beforeWrite = nil
			s.release("a", key)
			time.Sleep(time.Millisecond)
		}

		c.expect("+OK", setNXCommand("a", "mine")...)
		c.expect("mine", "GET", "a")
		time.Sleep(maxReserved) // lets the reservation end
	})
}
