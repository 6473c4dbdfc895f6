package service_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

func TestDeadlockErrorNamesOnlyReadableLocks(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		s.svc.SetAPIKey("all")
		s.authorize("web", "w", nil, "lock:web/*")
		web, second, third := s.dial(), s.dial(), s.dial()
		web.expect("auth w", "ok")
		web.expect("lock web/1", "ok")
		second.expect("auth all", "ok")
		second.expect("lock web/2", "ok")
		third.expect("auth all", "ok")
		third.expect("lock secret", "ok")
		second.send("lock secret 60\n")
		third.send("lock web/1 60\n")
		synctest.Wait()

		web.send("lock web/2 60\n")
		const want = `no deadlock Deadlock detected: toy (web) waits for "web/2", held by toy; ` +
			`a client waits for a lock that you may not read; toy waits for "web/1", held by toy (web).`
		if got := web.next(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

func TestOutcomeInABatchHidesAnUnreadableBlocker(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		tree := &command.Acquire{Name: "db/", Tree: true, Key: service.NewKey(), Ttl: int64(time.Minute), Owner: "ann"}
		if _, err := s.svc.Acquire(s.client(), tree, service.Policy{}); err != nil {
			t.Fatal(err)
		}
		s.authorize("web", "w", nil, "lock:db/web")

		below := &command.Acquire{Name: "db/web", Key: service.NewKey(), Ttl: int64(time.Minute)}
		batch := []service.Proposal{{Command: command.FromAcquire(below)}}
		s.svc.DoAll(s.login("w"), batch)
		if got := batch[0].Outcome.BlockedBy; got == nil || *got != (locktable.Blocker{}) {
			t.Errorf("got the blocker %+v and the error %v, want an empty blocker", got, batch[0].Err)
		}
	})
}
