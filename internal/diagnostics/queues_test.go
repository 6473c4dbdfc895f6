package diagnostics

import (
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// multiLock returns a request for all the named locks.
func multiLock(owner string, names ...string) *command.Acquire {
	request := &command.Acquire{Owner: owner}
	for _, name := range names {
		request.Set = append(request.Set, &command.SetMember{Name: name})
	}
	return request
}

func (s *scene) limit(limit *command.PutLimit) { s.apply(command.FromPutLimit(limit), locktable.Done) }

func TestBlockedQueueNamesItsCause(t *testing.T) {
	for cause, block := range map[string]func(s *scene){
		"is held by stuck":          func(s *scene) { s.hold(&command.Acquire{Name: "c/7", Owner: "stuck"}) },
		"is paused by a limit of 0": func(s *scene) { s.limit(&command.PutLimit{Name: "c/7", Pause: true}) },
		"is an exhausted rate limit": func(s *scene) {
			s.limit(&command.PutLimit{Name: "c/7", Slots: 1, Per: int64(time.Hour)})
			s.hold(&command.Acquire{Name: "c/7"})
		},
		"is in a lock delay for another 48s": func(s *scene) {
			s.hold(&command.Acquire{Name: "c/7", Ttl: int64(time.Second), LockDelay: int64(time.Minute)})
			s.pass(time.Second)
			s.pass(time.Second)
		},
		`is blocked by backup on "c/"`: func(s *scene) { s.hold(&command.Acquire{Name: "c/", Tree: true, Owner: "backup"}) },
		"earlier has requested earlier": func(s *scene) {
			s.hold(&command.Acquire{Name: "x"})
			s.wait(multiLock("earlier", "c/7", "x"))
		},
	} {
		t.Run(cause, func(t *testing.T) {
			s := newScene(t)
			s.limit(&command.PutLimit{Name: "vendor", Slots: 5})
			block(s)
			s.wait(multiLock("first", "c/7", "vendor"))
			s.wait(&command.Acquire{Name: "vendor"})

			s.pass(10 * time.Second)
			s.want("vendor", "")
			s.pass(time.Second)
			s.want("vendor", "blocked_queue",
				`2 clients are waiting. The first of them, first, has waited for 11s and also needs "c/7", which `+cause+".")
		})
	}
}

func TestRateLimitIsExhaustedIfTooFewPermitsAreLeftForItsFirstWaiter(t *testing.T) {
	s := newScene(t)
	s.limit(&command.PutLimit{Name: "api", Slots: 2, Per: int64(time.Hour)})
	s.hold(&command.Acquire{Name: "api"})
	s.wait(&command.Acquire{Name: "api", Take: 2, Session: s.client("alice").hold("a").id})
	s.wait(&command.Acquire{Name: "api"})
	s.client("dave").wait("a")
	s.pass(time.Minute)

	s.wantBlocked("a", `alice is blocked by "api", which is an exhausted rate limit; 1 waiting`)
}

func TestQueueIsBlockedOnlyIfAWaiterCouldProceed(t *testing.T) {
	pool := multiLock("", "customer", "vendor")
	pool.Needed = 1
	for name, later := range map[string]*command.Acquire{
		"a single lock":      {Name: "vendor"},
		"another multi-lock": multiLock("", "free", "vendor"),
		"a pool":             pool,
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			s.hold(&command.Acquire{Name: "customer"})
			for range 2 * MaxHolders { // more than the analysis is given
				s.wait(multiLock("", "customer", "vendor"))
			}
			s.pass(time.Minute)
			s.want("vendor", "long_queue", "also needs another lock")

			s.wait(later)
			s.want("vendor", "blocked_queue long_queue")
		})
	}
}

func TestHoldersAreNotBlamedForAHeldUpQueue(t *testing.T) {
	s := newScene(t)
	s.limit(&command.PutLimit{Name: "vendor", Slots: 2})
	s.hold(&command.Acquire{Name: "vendor"})
	s.hold(&command.Acquire{Name: "customer"})
	s.wait(multiLock("", "customer", "vendor"))
	s.wait(&command.Acquire{Name: "vendor"})
	s.pass(time.Minute)
	s.want("vendor", "blocked_queue")

	s.limit(&command.PutLimit{Name: "vendor", Slots: 1})
	s.want("vendor", "not_renewing long_hold")
}

func TestBlockedQueueHidesUnreadableLocks(t *testing.T) {
	s := newScene(t)
	s.hold(&command.Acquire{Name: "secret/", Tree: true, Owner: "secret-worker"})
	s.wait(multiLock("first", "secret/7", "vendor"))
	s.wait(&command.Acquire{Name: "vendor"})
	s.pass(time.Minute)
	lock, _ := s.table.Lock("vendor", MaxHolders)
	finding := Analyze(&lock, s.table, &Incidents{}, s.table.Now())[0]

	for _, unreadable := range []string{"secret/", "secret/7"} {
		shown, ok := finding.VisibleTo(func(name string) bool { return name != unreadable })
		if all := shown.Summary + shown.Text + shown.Advice; !ok || strings.Contains(all, "secret") || !strings.Contains(all, "first") {
			t.Errorf("without permission for %q: got %v, %+v", unreadable, ok, shown)
		}
	}
	if _, ok := finding.VisibleTo(func(name string) bool { return name != "vendor" }); ok {
		t.Error("the finding is visible without permission for its own lock")
	}
}

func TestLimitPausedForTenMinutes(t *testing.T) {
	s := newScene(t)
	s.limit(&command.PutLimit{Name: "a", Pause: true})
	s.limit(&command.PutLimit{Name: "unwanted", Pause: true})
	s.pass(9 * time.Minute)
	s.limit(&command.PutLimit{Name: "a", Pause: true}) // the same pause continues
	s.wait(&command.Acquire{Name: "a"})
	s.pass(59 * time.Second)
	s.want("a", "")
	s.pass(time.Second)
	s.want("a", "limit_paused", "paused by a limit of 0 for 10m00s, and 1 client is waiting", "limit set")
	s.want("unwanted", "")

	for range manyWaiters {
		s.wait(&command.Acquire{Name: "a"})
	}
	if got := s.rows(); got != "limit_paused a" {
		t.Errorf("got the rows %q", got)
	}

	s.limit(&command.PutLimit{Name: "a", Slots: 1})
	s.limit(&command.PutLimit{Name: "a", Pause: true})
	s.want("a", "long_queue")
}
