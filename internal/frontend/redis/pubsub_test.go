package redis

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// slowToListen simulates a busy machine, on which a subscription to events starts late.
type slowToListen struct{ *node.Node }

func (s slowToListen) Events(ctx context.Context, after *node.EventID, want func(*locktable.Event) bool) (*node.Events, error) {
	time.Sleep(100 * time.Millisecond)
	return s.Node.Events(ctx, after, want)
}

// Libraries subscribe, try the lock once more, and then rely on the message, so a release that
// immediately follows the subscription must not be missed.
func TestReleaseRightAfterSubscribing(t *testing.T) {
	for library, c := range map[string]struct{ command, topic, message string }{
		"Redisson":           {"SUBSCRIBE", "redisson_lock__channel:{r:job}", "[message redisson_lock__channel:{r:job} 0]"},
		"Spring Integration": {"PSUBSCRIBE", "r-channel:*", "[pmessage r-channel:* r-channel:r:job r:job]"},
	} {
		t.Run(library, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(t)
				s.svc = service.New(slowToListen{s.Node}, func() {})
				holder, waiter := s.connect(), s.connect()
				holder.expect("+OK", "SET", "r:job", "a", "NX", "PX", "60000")
				waiter.expect("[", c.command, c.topic)
				holder.expect(":1", "DEL", "r:job")
				if err := waiter.conn.SetReadDeadline(time.Now().Add(500 * time.Millisecond)); err != nil {
					t.Fatal(err)
				}
				if got := waiter.reply(); got != c.message {
					t.Errorf("got %s, want %s", got, c.message)
				}
			})
		})
	}
}

// A client that logs in again after a rotation must not depend on its old credential.
func TestSubscriptionUsesTheLatestLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.connectAs(&command.AccessToken{Name: "new", Rights: []string{"lock:*"}})
		waiter := s.connectAs(&command.AccessToken{Name: "old", Rights: []string{"lock:other"}})
		waiter.expect("[", "SUBSCRIBE", redissonChannel+"{job}")
		waiter.expect("+OK", "AUTH", "new")
		s.release("job", s.hold("job", ""))
		waiter.expectMessage("{job}")
	})
}

func TestSubscriptionOutlastsThoseOfOtherClients(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		waiter, other := s.connect(), s.connect()
		waiter.expect("[subscribe", "SUBSCRIBE", redissonChannel+"job")
		other.expect("[subscribe", "SUBSCRIBE", redissonChannel+"job")
		other.expect("[unsubscribe "+redissonChannel+"job :0]", "UNSUBSCRIBE")

		s.release("job", s.hold("job", ""))

		waiter.expectMessage("job")
		other.expect("+PONG", "PING")
	})
}

// One of the missed events may be the release that the subscriber waits for.
func TestSubscriberIsNotifiedOfMissedEvents(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		waiter := s.connect()
		waiter.expect("[subscribe", "SUBSCRIBE", redissonChannel+"job")

		s.frontend.wake("")

		waiter.expectMessage("job")
	})
}

func TestSubscriberThatFallsBehindIsDisconnected(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()
		c.expect("[psubscribe", "PSUBSCRIBE", "r"+springPattern)
		s.frontend.wake("r:first")
		synctest.Wait() // the server is blocked in writing that message

		for i := range maxPendingMessages + 1 {
			s.frontend.wake("r:" + strconv.Itoa(i))
		}

		c.expectReply("connection failed")
	})
}

// In RESP2, a client cannot tell an array that replies to a command from a message.
func TestRESP2SubscriberRunsNoCommands(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		c := s.connect()
		c.expect("[subscribe", "SUBSCRIBE", redissonChannel+"job")

		c.expect("-ERR Can't execute 'set'", setNXCommand("a", "mine")...)
		c.expect("[pong ]", "PING")
	})
}

// expectMessage reads the message that tells Redisson of a release. It must arrive within a second,
// so the test must run in a bubble.
func (c *testClient) expectMessage(lock string) {
	c.t.Helper()
	if err := c.conn.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
		c.t.Fatal(err)
	}
	c.expectReply("[message " + redissonChannel + lock + " 0]")
}
