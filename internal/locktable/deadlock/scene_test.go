package deadlock

import (
	"fmt"
	"io"
	"math/rand"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file generates the tables and requests of TestSearchesAreStable. Any change to what it draws
// changes the hashes of that test.

// sceneLocks has a lock of each kind, in name order.
var sceneLocks = []grant.LockRequest{
	{Name: "a"},
	{Name: "ab"}, // a is a prefix of it, but not a tree
	{Name: "b"},
	{Name: "c"},
	{Name: "rate", Size: 3, Per: time.Hour},
	{Name: "s2", Size: 2},
	{Name: "s4", Size: 4},
	{Name: "t/", Tree: true},
	{Name: "t/a"},
	{Name: "t/s2", Size: 2},
	{Name: "t/u/", Tree: true},
	{Name: "t/u/a"},
	{Name: "u/", Tree: true},
	{Name: "u/a"},
}

// scene is a table on which a few clients contend for a few locks. Each scene has its own mix of
// locks and requests, because many rules apply only if some kind of claim is absent, or common.
type scene struct {
	rng      *rand.Rand
	table    *grant.Table
	locks    []grant.LockRequest
	sessions []*grant.Session
	keys     []grant.Key // of the claims that may be released
	lastKey  int
	// The percentages of requests without a session, for several locks, and in shared mode.
	private, sets, shared int
	// trace receives the result of each search.
	trace io.Writer
}

func newScene(seed int64, trace io.Writer) *scene {
	s := &scene{rng: rand.New(rand.NewSource(seed)), table: grant.New(noObserver{}), trace: trace}
	s.table.EnableRanks()
	s.table.LeaveVersion5()
	s.table.Advance(grant.Time(time.Minute))

	chosen := s.rng.Perm(len(sceneLocks))[:3+s.rng.Intn(6)]
	slices.Sort(chosen)
	for _, i := range chosen {
		s.locks = append(s.locks, sceneLocks[i])
	}
	for range 2 + s.rng.Intn(8) {
		s.sessions = append(s.sessions, s.table.OpenSession(s.newKey(), time.Hour, grant.Attrs{}))
	}
	s.private = 20 * s.rng.Intn(4)
	s.sets = 20 * s.rng.Intn(3)
	s.shared = 30 * s.rng.Intn(3)
	return s
}

func (s *scene) newKey() grant.Key {
	s.lastKey++
	return grant.Key(fmt.Appendf(nil, "%032d", s.lastKey))
}

func (s *scene) chance(percent int) bool { return s.rng.Intn(100) < percent }

// enlargeSession gives the first session n leases on locks that no other client wants.
func (s *scene) enlargeSession(n int) {
	for i := range n {
		want := grant.LockRequest{Name: fmt.Sprint("own", i), Take: 1}
		s.table.Grant(want, &grant.Request{Key: s.newKey(), Session: s.sessions[0]})
	}
}

// step releases a claim or makes a request.
func (s *scene) step() {
	s.table.Advance(s.table.Now() + 1)
	if s.chance(2 * len(s.keys)) {
		i := s.rng.Intn(len(s.keys))
		s.table.Remove(s.table.Find(s.keys[i]), grant.Released, true)
		s.keys = slices.Delete(s.keys, i, i+1)
		return
	}

	locks, needed := s.drawLocks()
	req := s.drawRequest(locks)
	if isReentrant(req.Session, locks, needed) {
		return
	}
	if s.grantIfFree(locks, needed, req) || s.queueIfSafe(locks, needed, req) {
		s.keys = append(s.keys, req.Key)
	}
}

// drawLocks returns a single lock, a set, or a pool with the number of locks that it needs.
func (s *scene) drawLocks() (locks []grant.LockRequest, needed int) {
	n := 1
	if s.chance(s.sets) {
		n = 2 + s.rng.Intn(2)
	}
	isPool := n > 1 && s.chance(50)
	chosen := s.rng.Perm(len(s.locks))[:n]
	slices.Sort(chosen)

	for _, i := range chosen {
		want := s.locks[i]
		if last := len(locks) - 1; last >= 0 && locks[last].Tree && grant.Covers(locks[last].Name, want.Name) {
			continue
		}
		isPool = isPool && !want.Tree
		want.Lock = s.table.Lock(want.Name)
		want.Take = 1
		if want.Size > 0 && s.chance(40) {
			want.Take += uint32(s.rng.Intn(int(want.Size)))
		}
		locks = append(locks, want)
	}

	if isPool {
		return locks, 1 + s.rng.Intn(len(locks)-1)
	}
	for i := range locks {
		if locks[i].Size == 0 && s.chance(s.shared) {
			locks[i].Mode = grant.Shared
		}
	}
	return locks, 0
}

func (s *scene) drawRequest(locks []grant.LockRequest) *grant.Request {
	req := &grant.Request{Key: s.newKey()}
	if s.chance(s.private) {
		req.TTL = time.Hour
	} else {
		req.Session = s.sessions[s.rng.Intn(len(s.sessions))]
	}
	if s.chance(25) {
		req.HeadStart = time.Duration(s.rng.Intn(30))
	}

	switch {
	case req.Session == nil:
	case req.Session.NumWaiting() > 0:
		req.HeadStart = 0
	default:
		req.HeadStart = max(req.HeadStart, s.table.InheritedHeadStart(req.Session, locks))
	}
	return req
}

// isReentrant reports whether the lock table decides the request without a search, because the
// session already has a claim on one of the locks.
func isReentrant(session *grant.Session, locks []grant.LockRequest, needed int) bool {
	if session == nil || needed > 0 {
		return false
	}
	return slices.ContainsFunc(locks, func(want grant.LockRequest) bool {
		if want.Lock == nil {
			return false
		}
		holds := session.HoldOn(want.Lock) != nil
		if len(locks) == 1 {
			return holds && want.Size == 0
		}
		return holds || len(session.WaitersOn(want.Lock)) > 0
	})
}

func (s *scene) grantIfFree(locks []grant.LockRequest, needed int, req *grant.Request) bool {
	if needed == 0 {
		needed = len(locks)
	}
	free := slices.DeleteFunc(slices.Clone(locks), func(want grant.LockRequest) bool { return !s.table.IsFree(want, req) })
	if len(free) < needed {
		return false
	}

	s.table.IndexTrees(free)
	if needed == 1 {
		s.table.Grant(free[0], req)
	} else {
		s.table.GrantSet(free[:needed], req)
	}
	return true
}

// queueIfSafe queues the request unless it would close a cycle. Like the lock table, it drops a head
// start with which the request would never be granted.
func (s *scene) queueIfSafe(locks []grant.LockRequest, needed int, req *grant.Request) bool {
	s.table.IndexTrees(locks)
	newDraft := func() *grant.Claim {
		if len(locks) == 1 {
			return s.table.Draft(locks[0], req)
		}
		return s.table.DraftSet(locks, needed, req)
	}

	draft := newDraft()
	_, _ = fmt.Fprintln(s.trace, Possible(s.table, req.Session), Independent(s.table, draft))
	overtakes := req.HeadStart > 0 && s.table.Overtakes(draft)
	if overtakes && !s.completes(draft) {
		overtakes = false
		req.HeadStart = 0
		draft = newDraft()
	}
	if !overtakes && req.Session != nil && s.closesCycle(draft) {
		return false
	}

	forever := grant.WaitDeadlines{Until: grant.Never, Grace: grant.Never}
	if len(locks) == 1 {
		s.table.Queue(locks[0], req, forever, true)
	} else {
		s.table.QueueSet(locks, needed, req, forever)
	}
	return true
}

func (s *scene) completes(draft *grant.Claim) bool {
	completes := Completes(s.table, draft, s.chance(50))
	_, _ = fmt.Fprintln(s.trace, completes, visitsThatCount(reduceWith(s.table, draft)))
	return completes
}

func (s *scene) closesCycle(draft *grant.Claim) bool {
	cycle := Cycle(s.table, draft)
	for _, step := range cycle {
		_, _ = fmt.Fprintln(s.trace, step.Waiter.Seq(), step.Waiter.Lock().Name(), step.By.Seq(), step.By.Lock().Name())
	}

	r := reduceWith(s.table, draft)
	if !r.requester.ended {
		r.findCycle()
	}
	_, _ = fmt.Fprintln(s.trace, visitsThatCount(r))
	return cycle != nil
}

// visitsThatCount leaves out the visits after a search has given up, which decide nothing.
func visitsThatCount(r *reduction) int { return min(r.visits, MaxVisits+1) }

type noObserver struct{}

func (noObserver) Changing(*grant.Lock)                          {}
func (noObserver) ChangingSession(*grant.Session)                {}
func (noObserver) Granted(*grant.Claim)                          {}
func (noObserver) Ended(*grant.Claim, grant.EndReason, bool)     {}
func (noObserver) Left(*grant.Claim, grant.EndReason)            {}
func (noObserver) Forgotten(*grant.Claim, grant.EndReason, bool) {}
func (noObserver) Reshape(_ *grant.Claim, settle func())         { settle() }
func (noObserver) SessionEnds(*grant.Session, grant.EndReason)   {}
func (noObserver) SessionEnded(*grant.Session)                   {}
func (noObserver) Serve(*grant.Lock)                             {}
func (noObserver) Fire(grant.Timer)                              {}
