package redis

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// FLUSHDB makes a commit sequential. In this database, it deletes nothing.
const emptyDatabase = "7"

func TestSequentialCommitRenewsAndKeepsTheRestOfACount(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		s.hold("a", "")
		c := s.connect()
		c.expect(":1", "HINCRBY", "h", "me", "1")
		c.expect(":2", "HINCRBY", "h", "me", "1")
		c.expect("+OK", "SELECT", emptyDatabase)

		c.expectMulti("[+OK :1 :1]", "FLUSHDB", "EXPIRE a 600", "HINCRBY h me -1")

		c.expect(":600", "TTL", "a")
		c.expect("1", "HGET", "h", "me")
	})
}

func TestSequentialCommitDoesNotConfirmTheRenewalOfALostKey(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		key := s.hold("a", "")
		c := s.connect()
		c.expect(":1", "EXISTS", "a") // loads the settings, so that the next read is the transaction's
		c.expect("+OK", "SELECT", emptyDatabase)
		s.afterRead = sync.OnceFunc(func() { s.release("a", key) })

		c.expectMulti("[:0 +OK]", "EXPIRE a 600", "FLUSHDB")
	})
}

func TestSequentialRenewalForAnotherIdentityNeedsTheAuditLog(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		rights := []string{"lock:*", "break:*"}
		s.connectAs(&command.AccessToken{Name: "web", Rights: rights}).expect("+OK", setNXCommand("a", "theirs")...)
		c := s.connectAs(&command.AccessToken{Name: "ops", Rights: rights})
		c.expect("+OK", "SELECT", emptyDatabase)
		s.svc.SetAudit(failingAudit{})

		c.expectMulti("-LOADING", "FLUSHDB", "EXPIRE a 600")

		c.expect(":60", "TTL", "a")
	})
}

func TestSequentialCommitReportsAnUnknownOutcome(t *testing.T) {
	s := newServer(t)
	s.hold("a", "")
	s.hold("b", "")
	s.loseOutcomes.Store(true)

	s.connect().expect(unknownOutcome, "FLUSHALL")
}

// slowRelease is a backend on which the release of one lock times out without taking effect.
type slowRelease struct {
	*testServer
	lock string
}

func (b slowRelease) Propose(ctx context.Context, c *command.Command) (locktable.Outcome, error) {
	if c.GetRelease().GetName() == b.lock {
		time.Sleep(quorumTimeout)
		return locktable.Outcome{}, node.ErrUnknown
	}
	return b.testServer.Propose(ctx, c)
}

// The release of "a" finds its lease gone, which is harmless, before the release of "b" fails.
func TestConflictDoesNotHideTheFailureOfASequentialCommit(t *testing.T) {
	withServer(t, func(_ *testing.T, s *testServer) {
		key := s.hold("a", "")
		s.hold("b", "")
		s.svc = service.New(slowRelease{s, "b"}, func() {})
		c := s.connect()
		c.expect(":1", "EXISTS", "a") // loads the settings, so that the next read is the transaction's
		s.afterRead = sync.OnceFunc(func() { s.release("a", key) })

		c.expectMulti(unknownOutcome, "GET a", "FLUSHALL")
	})
}
