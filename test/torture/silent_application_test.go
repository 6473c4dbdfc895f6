//go:build linux && torture && clients

package torture

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// A way is one library on the route of one row of the table.
type way struct {
	row          int // in waysIn
	library      *library
	applications []*application
}

func (w *way) route() string {
	if p := waysIn[w.row].proxy; p != direct {
		return p.Name
	}
	return "direct"
}

func (w *way) String() string { return w.library.name + "/" + w.route() }

// An application acquires a lock of its own, works until the site ends the work, and releases the
// lock. A holder gets its lock before the failure, and a waiter's turn comes during the failure.
type application struct {
	locker
	lock     string
	isWaiter bool
	turn     int // from 0 to nodeCount-1; selects its first node and the phase of its renewals

	acquired   atomic.Bool  // its acquire has succeeded
	problem    atomic.Value // the text of its last error
	overlapped atomic.Bool  // it was still working when the rival got the lock
	kept       chan bool    // receives whether it held the lock at the end of the work

	rivalGranted chan struct{} // closed when the rival has the lock
	rivalSince   time.Time     // valid after that
}

func (a *application) String() string {
	if problem := a.problem.Load(); problem != nil {
		return fmt.Sprintf("%s (%s)", a.lock, problem)
	}
	return a.lock
}

// succeeded reports whether err is nil, and otherwise keeps it for the test's messages.
func (a *application) succeeded(err error) bool {
	if err != nil {
		a.problem.Store(err.Error())
	}
	return err == nil
}

// startApplications returns when all holders have their locks, and all waiters and rivals are queued.
func (s *site) startApplications() (ways []*way) {
	connect := map[*library]func(string, []string) (locker, error){}
	for row, r := range waysIn {
		if r.proxy.IsOptionalAndMissing() {
			s.t.Logf("SKIPPED: %s is not installed", r.proxy.Name)
			continue
		}
		for _, l := range r.libraries {
			if connect[l] == nil {
				connect[l] = s.startLibrary(l)
			}
			ways = append(ways, &way{row: row, library: l})
		}
	}
	s.awaitProxies()
	var waiters []*application
	var holders [nodeCount][]*application
	for _, w := range ways {
		s.connectApplications(w, connect[w.library])
		for _, a := range w.applications {
			if a.isWaiter {
				waiters = append(waiters, a)
			} else {
				holders[a.turn] = append(holders[a.turn], a)
			}
		}
	}
	// The waiters come first, because a client is less persistent until its first long poll ends.
	s.startBatch(waiters)
	next := time.Now()
	for _, batch := range holders {
		time.Sleep(time.Until(next))
		next = time.Now().Add(3 * time.Second) // spreads the renewals over their period
		s.startBatch(batch)
	}
	return ways
}

// startBatch starts a few applications at a time, because a burst would overwhelm a small machine.
func (s *site) startBatch(batch []*application) {
	var started sync.WaitGroup
	starting := make(chan struct{}, 4)
	for _, a := range batch {
		if starting <- struct{}{}; s.t.Failed() {
			break
		}
		started.Go(func() {
			defer func() { <-starting }()
			if err := s.startApplication(a); err != nil {
				s.t.Errorf("starting %s: %v", a, err)
			}
		})
	}
	if started.Wait(); s.t.Failed() {
		s.t.FailNow()
	}
}

// connectApplications connects one application after the other, so that a TCP balancer gives each
// node one holder and one waiter.
func (s *site) connectApplications(w *way, connect func(string, []string) (locker, error)) {
	roles := []string{"holder", "waiter"}
	if w.library.protocol == redisProtocol {
		roles = roles[:1] // these libraries poll instead of waiting in the queue
	}
	for _, role := range roles {
		for turn := range nodeCount {
			a := &application{isWaiter: role == "waiter", turn: turn, kept: make(chan bool, 1), rivalGranted: make(chan struct{})}
			a.lock = lockName(w, role, turn)
			var err error
			if a.locker, err = connect(a.lock, s.servers(w, turn)); err != nil {
				s.t.Fatalf("connecting %s: %v", a, err)
			}
			w.applications = append(w.applications, a)
		}
	}
}

// lockName has the prefix that redis-semaphore adds, and the lower case that MySQL enforces.
func lockName(w *way, role string, turn int) string {
	return strings.ToLower(fmt.Sprintf("mutex:%s/%s%d", w, role, turn+1))
}

// servers returns the addresses that an application is configured with.
func (s *site) servers(w *way, turn int) []string {
	proxy, port := waysIn[w.row].proxy, ":"+string(w.library.protocol)
	switch isHTTP := w.library.protocol == httpProtocol; {
	case proxy == direct && isHTTP:
		urls := s.nodeURLs()
		return slices.Concat(urls[turn:], urls[:turn])
	case proxy == direct:
		return []string{s.net.address(turn) + port}
	case isHTTP:
		return []string{"https://" + proxyName(proxy)}
	}
	return []string{proxyName(proxy) + port}
}

func (s *site) startApplication(a *application) error {
	waiters := 0
	if a.isWaiter {
		lease, err := s.admin.Lock(s.t.Context(), a.lock, client.TTL(time.Hour))
		if err != nil {
			return err
		}
		go func() {
			<-s.waitersTurn.Done()
			a.succeeded(s.releasePersistently(lease))
		}()
		waiters = 1
	}
	go s.work(a)
	if err := s.awaitQueue(a.lock, waiters); err != nil {
		return err
	}
	go s.compete(a)
	return s.awaitQueue(a.lock, waiters+1)
}

// releasePersistently retries for longer than Lease.Unlock, which can give up on a busy machine.
func (s *site) releasePersistently(lease *client.Lease) error {
	release := client.Request{Method: http.MethodDelete, Path: "/v1/locks/" + url.PathEscape(lease.Names()[0]), Key: lease.Key()}
	if lease.Unlock(s.t.Context()) == nil {
		return nil
	}
	return eventually(startTimeout, func() error {
		_, err := s.admin.Call(s.t.Context(), release)
		return err
	})
}

// awaitQueue waits until a lock is held and has this many waiters.
func (s *site) awaitQueue(lock string, waiters int) error {
	return eventually(startTimeout, func() error {
		info, err := s.admin.Get(s.t.Context(), lock)
		if err == nil && (!info.Held || len(info.Queue) != waiters) {
			err = fmt.Errorf("held is %v and %d are waiting, want true and %d", info.Held, len(info.Queue), waiters)
		}
		return err
	})
}

// work is the life of an application.
func (s *site) work(a *application) {
	if !a.succeeded(a.acquire()) {
		return
	}
	a.acquired.Store(true)
	<-s.workEnded.Done()
	holds, hasRival := a.succeeded(a.check()), a.hasRival()
	if holds && hasRival {
		a.overlapped.Store(true)
	}
	a.kept <- holds && !hasRival
	if holds {
		a.succeeded(a.release())
	}
}

// compete is the life of a rival, which never releases the lock. The check does not depend on the
// machine's speed: it starts after the grant, so the application must already know of its loss.
func (s *site) compete(a *application) {
	if _, err := s.admin.Lock(s.t.Context(), a.lock, client.TTL(time.Hour)); err != nil {
		a.succeeded(fmt.Errorf("the rival: %w", err))
		return
	}
	a.rivalSince = time.Now()
	if a.acquired.Load() && s.workEnded.Err() == nil && a.succeeded(a.check()) {
		a.overlapped.Store(true)
	}
	close(a.rivalGranted)
}

func (a *application) hasRival() bool {
	select {
	case <-a.rivalGranted:
		return true
	default:
		return false
	}
}

// hasKept reports whether the application had the lock to itself when the work ended.
func (a *application) hasKept() bool { return a.acquired.Load() && <-a.kept }

// awaitRival returns when the rival got the lock, and whether that was before the deadline.
func (a *application) awaitRival(deadline time.Time) (time.Time, bool) {
	select {
	case <-a.rivalGranted:
	case <-time.After(time.Until(deadline)):
	}
	if !a.hasRival() {
		return deadline, false
	}
	return a.rivalSince, a.rivalSince.Before(deadline)
}
