//go:build linux && torture && clients

package torture

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/shipping/recipes"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// This file is the table of ways in against silent failures. Each failure gets a site of its own
// (silent_site_test.go), on which every way in has three holders and three waiters
// (silent_application_test.go). A rival waits behind each of them. The test asserts:
//
//  1. When a rival gets a lock, the application no longer treats that lock as held.
//  2. Each way in keeps or loses its locks as the table says.
//  3. A lock that its application has lost or released reaches the rival in time.

const (
	silentTTL = 30 * time.Second
	// workTime is how long the applications go on after a failure. To keep a lock for this long, a
	// holder must renew it well into the failure.
	workTime = 40 * time.Second
	// freeWithin bounds the time for which an unwanted lock stays held.
	freeWithin = 45 * time.Second
	// vanishedMySQLFreeWithin is that bound where only TCP can tell that the holder is gone.
	vanishedMySQLFreeWithin = 2 * time.Minute
)

// A fate is what happens to the locks of one way in.
type fate string

const (
	allKept    fate = "Kept"
	someLost   fate = "May be lost"
	lostAtNode fate = "Lost on that node"
	allLost    fate = "Lost"
)

// allows reports whether this many of a way's holders may lose their locks. A way that is bound to
// a node has one holder on each.
func (f fate) allows(lost int) bool {
	return f == someLost || lost == map[fate]int{allKept: 0, lostAtNode: 1, allLost: nodeCount}[f]
}

// A column is a group of failures that have the same effect.
type column int

const (
	nodeFails column = iota
	nodesRestart
	shortPacketLoss
	longPacketLoss
	clientVanishes
	credentialEnds
	columnCount
)

type fates [columnCount]fate

var (
	survives     = fates{allKept, allKept, allKept, allLost, allLost, allKept}
	needsItsNode = fates{lostAtNode, allKept, allKept, allLost, allLost, allKept}
	checkedMySQL = fates{lostAtNode, allLost, allLost, allLost, allLost, allLost}
	idleMySQL    = fates{lostAtNode, allLost, allKept, allKept, allLost, allLost}
)

// A tableRow has the ways in that share a route and their fates: one for each library.
type tableRow struct {
	holder    string
	libraries []*library
	proxy     recipes.Proxy // or direct
	fates     fates
}

var direct recipes.Proxy

const ownClientsTitle = "Client libraries and `run`"

var waysIn = []tableRow{
	{ownClientsTitle, ownClients, direct, survives},
	{ownClientsTitle, ownClients, recipes.HAProxy, survives},
	{ownClientsTitle, ownClients, recipes.Caddy, survives},
	{ownClientsTitle, ownClients, recipes.Traefik, survives},
	{ownClientsTitle, ownClients, recipes.Nginx, survives},
	{"Redis, retries renewals", retryingRedis, recipes.HAProxyTCP, survives},
	{"Redis, retries renewals", retryingRedis, direct, needsItsNode},
	{"Redis, stops at an error", stoppingRedis, recipes.HAProxyTCP, fates{someLost, someLost, someLost, allLost, allLost, allKept}},
	{"Redis, stops at an error", stoppingRedis, direct, fates{lostAtNode, someLost, someLost, allLost, allLost, allKept}},
	{"MySQL, checks its lock", checkingMySQL, recipes.HAProxyTCP, checkedMySQL},
	{"MySQL, checks its lock", checkingMySQL, direct, checkedMySQL},
	{"MySQL, idle", silentMySQL, recipes.HAProxyTCP, idleMySQL},
	{"MySQL, idle", silentMySQL, direct, idleMySQL},
}

type silentFailure struct {
	name   string
	column column
	// inject starts the failure. It returns at once if the failure is permanent, and otherwise
	// when the failure is over.
	inject func(*site)
	// expiring makes the applications start with credentials that expire at site.expiry.
	expiring bool
}

var silentFailures = []silentFailure{
	{name: "follower frozen", column: nodeFails, inject: func(s *site) { s.freeze(s.follower()) }},
	{name: "follower partitioned", column: nodeFails, inject: func(s *site) { s.partition(s.follower()) }},
	{name: "leader frozen", column: nodeFails, inject: func(s *site) { s.freeze(s.leader()) }},
	{name: "leader partitioned", column: nodeFails, inject: func(s *site) { s.partition(s.leader()) }},
	{name: "leader unplugged", column: nodeFails, inject: func(s *site) { s.must(s.net.plug(s.leader().index, false)) }},
	{name: "rolling restart", column: nodesRestart, inject: (*site).restartNodes},
	{name: "short packet loss", column: shortPacketLoss, inject: func(s *site) { s.losePackets(10 * time.Second) }},
	{name: "long packet loss", column: longPacketLoss, inject: func(s *site) { s.losePackets(30 * time.Second) }},
	// The applications keep running, so that the test can ask them what they hold.
	{name: "client vanishes", column: clientVanishes, inject: func(s *site) { s.must(s.net.plug(clientHost, false)) }},
	{name: "credential rotated", column: credentialEnds, inject: (*site).rotateCredentials},
	{name: "credential expires", column: credentialEnds, inject: (*site).replaceExpiredCredentials, expiring: true},
}

func TestSilentFailures(t *testing.T) {
	prereq.RealTime(t)
	built, results := buildPrograms(t), &silentResults{blocked: map[[2]int]time.Duration{}}
	for _, f := range silentFailures {
		t.Run(f.name, func(t *testing.T) { testSilentFailure(t, startSite(t, built), f, results) })
	}
	results.publish(t)
}

func testSilentFailure(t *testing.T, s *site, f silentFailure, results *silentResults) {
	s.createCredentials(f.expiring)
	ways := s.startApplications()
	if f.expiring {
		time.Sleep(time.Until(s.expiry))
	}

	var at phases
	at.began = time.Now()
	time.AfterFunc(time.Second, s.giveWaitersTheirTurn)
	f.inject(s)
	at.injected = time.Now()
	time.Sleep(workTime)
	s.endWork()
	at.workEnded = time.Now()

	for _, w := range ways {
		want, lost := waysIn[w.row].fates[f.column], []*application{}
		for _, a := range w.applications {
			kept := a.hasKept() && f.column != clientVanishes // where no release can arrive
			deadline := at.freeBy(w, f, kept)
			freed, isFree := a.awaitRival(deadline)
			blocked := freed.Sub(at.began)
			if !isFree {
				t.Errorf("%s: no application wants the lock, but it was still held %.0f s after the failure began", a, blocked.Seconds())
			}
			if a.overlapped.Load() && w.library.noticesLoss {
				t.Errorf("%s: two holders %.1f s after the failure began", a, blocked.Seconds())
			}
			if kept {
				continue
			}
			results.addLoss(w.row, f.column, blocked)
			if !a.isWaiter {
				lost = append(lost, a)
			} else if want == allKept {
				t.Errorf("%s: did not get and keep the lock", a)
			}
		}
		if !want.allows(len(lost)) {
			t.Errorf("%s: want %q, but %d of %d holders lost their locks: %v", w, want, len(lost), nodeCount, lost)
		}
	}
	for _, exit := range s.cluster.unexpected {
		t.Error(exit)
	}
	results.finished++
}

// phases has the times at which a failure began, its injection returned, and the work ended.
type phases struct{ began, injected, workEnded time.Time }

// freeBy returns the time by which an application's lock must have reached its rival.
func (at phases) freeBy(w *way, f silentFailure, kept bool) time.Time {
	switch {
	case kept:
		return at.workEnded.Add(freeWithin)
	case f.column == clientVanishes && w.library.protocol == mysqlProtocol:
		return at.began.Add(vanishedMySQLFreeWithin)
	}
	return at.injected.Add(freeWithin)
}
