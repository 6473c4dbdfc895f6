package diagnostics

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// client is a session with a TTL of two minutes, which the scene renews.
type client struct {
	scene *scene
	id    string
}

func (s *scene) client(owner string) client {
	s.keys++
	id := fmt.Sprintf("%032d", s.keys)
	s.apply(command.FromOpenSession(&command.OpenSession{Id: id, Owner: owner, Ttl: int64(2 * time.Minute)}), locktable.Opened)
	s.sessions = append(s.sessions, id)
	return client{s, id}
}

func (c client) hold(name string) client {
	c.scene.hold(&command.Acquire{Name: name, Session: c.id})
	return c
}

func (c client) share(name string) client {
	c.scene.hold(&command.Acquire{Name: name, Session: c.id, Mode: locktable.Shared})
	return c
}

func (c client) wait(name string) client {
	c.scene.wait(&command.Acquire{Name: name, Session: c.id})
	return c
}

func (c client) die() {
	c.scene.sessions = slices.DeleteFunc(c.scene.sessions, func(id string) bool { return id == c.id })
}

// longHold returns the LongHold finding of a lock.
func (s *scene) longHold(name string) Finding {
	s.t.Helper()
	found := s.findings(name)
	i := slices.IndexFunc(found, func(f Finding) bool { return f.Kind == LongHold })
	if i < 0 {
		s.t.Fatalf("%s has the findings %+v", name, found)
	}
	return found[i]
}

// wantBlocked checks that the finding of a lock has the summary, and advises against stopping its holder.
func (s *scene) wantBlocked(name, summary string) {
	s.t.Helper()
	finding := s.longHold(name)
	if finding.Summary != summary || finding.Advice != blockedHolderAdvice || !finding.NeedsAction() {
		s.t.Errorf("%s: got %+v, want an error with the summary %q that spares the holder", name, finding, summary)
	}
}

// newChain stages dave, who waits for alice's "a", alice for bob's "b", and bob for carol's "c".
func newChain(t *testing.T) (s *scene, alice, bob client) {
	s = newScene(t)
	s.client("carol").hold("c")
	bob = s.client("bob").hold("b").wait("c")
	alice = s.client("alice").hold("a").wait("b")
	s.client("dave").wait("a")
	s.pass(time.Minute)
	return s, alice, bob
}

func TestLongHoldPointsToTheRootOfTheChain(t *testing.T) {
	s, _, _ := newChain(t)

	s.wantBlocked("a", `alice is blocked by "c", which is held by carol; 1 waiting`)
	s.wantBlocked("b", `bob is blocked by "c", which is held by carol; 1 waiting`)
	s.want("a", "long_hold", `alice waits for "b", which is held by bob. bob waits for "c", which is held by carol.`)
	s.want("c", "long_hold", "slow or hung", `"--only-token 1"`)
}

func TestRootRanksAboveAnOlderHolderThatItBlocks(t *testing.T) {
	s := newScene(t)
	alice := s.client("alice").hold("a")
	s.pass(100 * time.Hour)
	s.client("carol").hold("c")
	alice.wait("c")
	s.client("dave").wait("a")
	s.pass(time.Minute)

	if blocked, root := s.longHold("a"), s.longHold("c"); blocked.Weight >= root.Weight {
		t.Errorf("the blocked holder has the weight %v, and the root %v", blocked.Weight, root.Weight)
	}
}

func TestChainIsRedactedUnlessAllItsLocksAreReadable(t *testing.T) {
	s, _, _ := newChain(t)
	finding := s.longHold("a")

	for _, hidden := range []string{"b", "c"} {
		visible, ok := finding.VisibleTo(func(lock string) bool { return lock != hidden })
		if !ok || visible.Summary != "alice waits for another lock; 1 waiting" {
			t.Errorf("without %s: got %+v", hidden, visible)
		}
		for _, word := range []string{`"b"`, `"c"`, "bob", "carol"} {
			if strings.Contains(visible.Text+visible.Advice, word) {
				t.Errorf("without %s: %s is in %+v", hidden, word, visible)
			}
		}
	}
}

func TestChainThroughAnUnreadableSubtreeLockIsRedacted(t *testing.T) {
	s := newScene(t)
	s.holdAndRenew(&command.Acquire{Name: "t/", Tree: true, Owner: "backup"})
	s.client("alice").hold("a").wait("t/x")
	s.client("dave").wait("a")
	s.pass(time.Minute)

	s.wantBlocked("a", `alice is blocked by "t/x", which is blocked by backup on "t/"; 1 waiting`)
	finding := s.longHold("a")
	if visible, _ := finding.VisibleTo(func(lock string) bool { return lock != "t/" }); strings.Contains(visible.Text, "backup") {
		t.Errorf("got %q", visible.Text)
	}
}

func TestRootOfAChainCanBeAPause(t *testing.T) {
	s := newScene(t)
	s.apply(command.FromPutLimit(&command.PutLimit{Name: "api", Pause: true}), locktable.Done)
	s.client("alice").hold("a").wait("api")
	s.client("dave").wait("a")
	s.pass(time.Minute)

	s.wantBlocked("a", `alice is blocked by "api", which is paused by a limit of 0; 1 waiting`)
}

func TestLongHoldBlamesTheOldestHolderThatWaitsForNothing(t *testing.T) {
	s := newScene(t)
	s.client("carol").hold("c")
	s.client("first").share("a").wait("c")
	s.client("second").share("a")
	s.client("third").share("a")
	s.pass(time.Minute)
	s.client("recent").share("a")
	s.client("writer").wait("a")

	s.want("a", "long_hold", "second has held the lock for 1m00s", `"--only-token 3"`,
		"first has also held it for 1m00s, but waits for another lock.", "third has also held it for 1m00s, with the fencing token 4.")
	if text := s.longHold("a").Text; strings.Contains(text, "recent") {
		t.Errorf("a short lease is listed: %s", text)
	}

	// The advice stops only that holder, and the finding moves on once it has gone.
	s.apply(command.FromBreak(&command.Break{Name: "a", OnlyToken: 3, Reason: "hangs"}), locktable.Released)
	s.want("a", "long_hold", "third has held the lock", `"--only-token 4"`, "first has also held it")
}

func TestReentrantLeasesAreOneLongLease(t *testing.T) {
	s := newScene(t)
	s.client("carol").hold("c")
	s.client("alice").hold("a").hold("a").wait("c")
	s.client("dave").wait("a")
	s.pass(time.Minute)

	s.wantBlocked("a", `alice is blocked by "c", which is held by carol; 1 waiting`)
	if text := s.longHold("a").Text; strings.Contains(text, "also") {
		t.Errorf("alice is listed twice: %s", text)
	}
}

func TestChainEndsAtADeadHolder(t *testing.T) {
	s, _, bob := newChain(t)
	s.client("erin").hold("e").wait("a")
	s.client("frank").wait("e")
	bob.die()
	s.pass(70 * time.Second)

	s.want("b", "not_renewing long_hold", "has probably died")
	if advice := s.longHold("b").Advice; !strings.Contains(advice, "--now --only-token 2") {
		t.Errorf("the advice for the dead holder is %q", advice)
	}
	s.wantBlocked("a", `alice is blocked by "b", which is held by bob; 2 waiting`)
	s.wantBlocked("e", `erin is blocked by "b", which is held by bob; 1 waiting`)
}

func TestChainEndsAtTheDeadHolderOfASubtreeLock(t *testing.T) {
	s := newScene(t)
	s.client("carol").hold("c")
	backup := s.client("backup")
	s.hold(&command.Acquire{Name: "t/", Tree: true, Session: backup.id})
	backup.wait("c")
	s.client("alice").hold("a").wait("t/x")
	s.client("dave").wait("a")
	s.pass(time.Minute)
	backup.die()
	s.pass(70 * time.Second)

	s.wantBlocked("a", `alice is blocked by "t/x", which is blocked by backup on "t/"; 1 waiting`)
}

func TestChainPassesTheWaiterInFrontOfADeadHolder(t *testing.T) {
	s := newScene(t)
	reader := s.client("reader").share("b")
	s.client("writer").wait("b")
	s.wait(&command.Acquire{Name: "b", Mode: locktable.Shared, Session: s.client("alice").hold("a").id})
	s.client("dave").wait("a")
	s.pass(time.Minute)
	reader.die()
	s.pass(70 * time.Second)

	s.wantBlocked("a", `alice is blocked by "b", which is held by reader; 1 waiting`)
}

func TestStoppingHolderThatWaitsIsNotSpared(t *testing.T) {
	s, _, _ := newChain(t)
	s.apply(command.FromBreak(&command.Break{Name: "a", OnlyToken: 3, Reason: "hangs", Stop: true}), locktable.Released)

	s.want("a", "long_hold", "is stopping", "--now --only-token 3")
}

func TestVeryLongChainIsFollowedInSteps(t *testing.T) {
	s := newScene(t)
	s.client("root").hold("l20")
	for i := 19; i >= 0; i-- {
		s.client(fmt.Sprint("w", i)).hold(fmt.Sprint("l", i)).wait(fmt.Sprint("l", i+1))
	}
	s.client("dave").wait("l0")
	s.pass(time.Minute)

	s.wantBlocked("l0", `w0 is blocked by "l16", which is held by w16; 1 waiting`)
	s.want("l0", "long_hold", "The chain continues")
	s.wantBlocked("l16", `w16 is blocked by "l20", which is held by root; 1 waiting`)
}

func TestCycleOfSessionsIsADeadlockOnceNoHolderCanMakeRoom(t *testing.T) {
	s := newScene(t)
	s.apply(command.FromPutLimit(&command.PutLimit{Name: "b", Slots: 2}), locktable.Done)
	alice := s.client("alice").hold("a")
	bob := s.client("bob").hold("b")
	carol := s.client("carol").hold("b")
	alice.wait("b")
	bob.wait("a")
	s.pass(time.Minute)

	s.wantBlocked("a", `alice is blocked by "b", which is held by bob; 1 waiting`)
	s.want("b", "long_hold", "carol has held the lock", `"--only-token 3"`)

	// The lock table cannot reject a deadlock that a lowered limit closes.
	s.apply(command.FromPutLimit(&command.PutLimit{Name: "b", Slots: 1}), locktable.Done)
	carol.die()
	s.pass(3 * time.Minute)

	s.want("a", "long_hold", `bob waits for "a", which is held by alice.`, deadlockAdvice)

	// The advice works.
	s.apply(command.FromBreak(&command.Break{Name: "a", OnlyToken: 1, Reason: "deadlock"}), locktable.Released)
	if lock, _ := s.table.Lock("a", 1); lock.Holders[0].Owner != "bob" {
		t.Errorf("got %+v, want bob to hold it", lock)
	}
}

func TestAnyHolderOfASemaphoreCanMakeRoom(t *testing.T) {
	s := newScene(t)
	s.apply(command.FromPutLimit(&command.PutLimit{Name: "b", Slots: 3}), locktable.Done)
	alice := s.client("alice").hold("a")
	s.client("bob").hold("b").wait("a")
	s.client("carol").hold("b")
	s.client("dave").hold("b").wait("a")
	alice.wait("b")
	s.pass(time.Minute)

	s.wantBlocked("a", `alice is blocked by "b", which is held by bob; 2 waiting`)
}

// A writer needs all readers to leave, so one that waits for nothing is no way out.
func TestIdleReaderCannotMakeRoom(t *testing.T) {
	s := newScene(t)
	s.limit(&command.PutLimit{Name: "b", Slots: 2})
	alice := s.client("alice").share("a")
	s.client("reader").share("a")
	s.client("bob").hold("b").wait("a")
	carol := s.client("carol").hold("b")
	alice.wait("b")

	s.limit(&command.PutLimit{Name: "b", Slots: 1})
	carol.die()
	s.pass(3 * time.Minute)

	s.want("b", "long_hold", `alice waits for "b", which is held by bob.`, deadlockAdvice)
}

// countingTable counts the reads of each lock that take time linear in the waiters below it.
type countingTable struct {
	*locktable.Table
	reads map[string]int
}

func (c countingTable) Lock(name string, limit int) (locktable.LockInfo, bool) {
	c.reads[name]++
	return c.Table.Lock(name, limit)
}

// One such read for each finding would make a survey quadratic.
func TestChainsDoNotCountTheWaitersBelowASubtreeLock(t *testing.T) {
	for _, wanted := range []*command.Acquire{{Name: "files/a"}, {Name: "files/", Tree: true}} {
		s := newScene(t)
		s.holdAndRenew(&command.Acquire{Name: "files/", Tree: true, Owner: "backup"})
		wanted.Session = s.client("alice").hold("a").id
		s.wait(wanted)
		s.client("dave").wait("a")
		s.pass(time.Minute)

		table := countingTable{s.table, map[string]int{}}
		lock, _ := s.table.Lock("a", MaxHolders)
		found := Analyze(&lock, table, &Incidents{}, s.table.Now())

		if len(found) != 1 || !strings.Contains(found[0].Summary, "by backup") {
			t.Errorf("%s: got %+v, want a finding that blames backup", wanted.GetName(), found)
		}
		if reads := table.reads["files/"]; reads > 0 {
			t.Errorf("%s: the subtree lock was read %d times", wanted.GetName(), reads)
		}
	}
}
