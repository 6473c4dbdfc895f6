package redis

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// connectBriefly logs in with an access token that expires after the given time. The access token
// "fresh" stays valid.
func (s *testServer) connectBriefly(valid time.Duration) (brief, fresh *testClient) {
	rights := []string{"lock:*"}
	fresh = s.connectAs(&command.AccessToken{Name: "fresh", Rights: rights})
	return s.connectAs(&command.AccessToken{Name: "brief", Rights: rights, Expires: time.Now().Add(valid).UnixNano()}), fresh
}

func TestEndedCredentialClosesTheConnectionAtItsNextCommand(t *testing.T) {
	for name, commands := range map[string][][]string{
		"fast path":    {setNXCommand("a", "mine"), setNXCommand("b", "mine")},
		"general path": {{"SETNX", "a", "mine"}},
		"PING":         {{"PING"}},
		"HELLO":        {{"HELLO", "3"}},
		"later login":  {setNXCommand("b", "mine"), {"AUTH", "fresh"}, setNXCommand("a", "mine")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, other := newServer(t).connectBriefly(time.Minute)
				time.Sleep(time.Minute)
				c.send(commands...)
				c.expectReply("connection failed")
				other.expect(":0", "EXISTS", "a", "b")
			})
		})
	}
}

func TestCredentialThatEndsDuringAWaitClosesTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		c, _ := s.connectBriefly(time.Second)
		key := s.hold("lock:a", "")
		c.send([]string{"BLPOP", "lock-signal:a", "0"})
		time.Sleep(2 * time.Second)
		s.release("lock:a", key)
		c.expectReply("connection failed")
	})
}

func TestNewLoginReplacesAnEndedCredential(t *testing.T) {
	for want, login := range map[string][]string{"+OK": {"AUTH", "fresh"}, "[server": {"HELLO", "2", "AUTH", "default", "fresh"}} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := newServer(t).connectBriefly(time.Minute)
			time.Sleep(time.Minute)
			c.expect("-WRONGPASS", "AUTH", "brief")
			c.expect(want, login...)
			c.expect("+OK", setNXCommand("a", "mine")...)
		})
	}
}

func TestConnectionThatNeverLoggedInGetsNoAuth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		c := s.connect()
		c.expect("+PONG", "PING")
		s.connectBriefly(time.Minute)
		c.expect("-NOAUTH", setNXCommand("a", "mine")...)
		c.expect("-NOAUTH", "PING")
	})
}
