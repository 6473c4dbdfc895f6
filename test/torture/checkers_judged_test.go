//go:build linux && torture

package torture

import (
	"slices"
	"strings"
	"testing"
)

// Each kind of case has a legal history in which it is judged once, and a similar one in which an
// excuse covers it, or in which the rule has nothing to decide.
func TestOnlyJudgedCasesCount(t *testing.T) {
	of := func(ops []*op) *history { return &history{ops: ops} }
	only := func(ops ...*op) *history { return of(ops) }
	with := func(e event, h *history) *history {
		h.events = append(h.events, e)
		return h
	}
	crashed := func(a attempt) attempt {
		a.Crashed = true
		return a.of("at-most-once")
	}
	redis := func(granted int64) *history {
		return &history{redis: []*redisLease{
			{Key: "a", Granted: granted, Until: 20, ReleaseSent: never, Lost: never},
			{Key: "a", Granted: 30, Until: 40, ReleaseSent: never, Lost: never},
		}}
	}
	waitsUrgently := withHeadStart(lost(acquired("c", 3, 9, 0)))
	upgraded := withHeadStart(acquired("a", 0, 1, 1))
	renewal := renewed("a", 1500, 1501)
	crash := event{At: ms(500), What: killedWithAll}
	pause := event{At: ms(500), Node: "n1", Impairs: new(true)}

	cases := map[caseKind]struct{ judged, excused *history }{
		shownHolders: {of(afterGrant(withHolders(1, readBack(2, 3, "oa", 1)))), only(readBack(2, 3, "", 0))},
		listsOfHolders: {
			of(afterReader(reader(acquired("b", 2, 3, 2)), onReadWrite(listing(4, 5, "oa", "ob")))),
			of(afterReader(onReadWrite(listing(4, 5, "oa")))),
		},
		succeededLeases:      {of(afterGrant(acquired("b", 2000, 2001, 2))), only(acquired("a", 0, 2500, 1), acquired("b", 2000, 2001, 2))},
		succeededRedisLeases: {redis(10), redis(25)},
		stoppedLeases:        {of(afterEviction(acquired("b", 4, 2001, 2))), of(afterGrant(evicted(2, 2001, 1), acquired("b", 4, 2001, 2)))},
		fullSemaphores:       {of(afterTwoPermits(permit(acquired("b", 2, 3, 2), 3))), of(afterTwoPermits(permit(acquired("b", 2, 2001, 2), 3)))},
		comparedNumbers:      {of(afterTwoPermits(permit(acquired("b", 2, 3, 2), 3))), of(afterTwoPermits(permit(acquired("b", 2, 2001, 2), 3)))},
		joinedReaders:        {of(afterReader(reader(acquired("b", 2, 3, 2)))), of(afterReader(reader(acquired("b", 2, 2001, 2))))},
		grantedWriters:       {of(afterReader(onReadWrite(acquired("b", 2000, 2001, 2)))), of(afterReader())},
		orderedTokens:        {of(afterGrant(onLock("x", acquired("b", 2, 3, 2)))), of(afterGrant(onLock("x", acquired("b", 0, 3, 2))))},
		harmlessMistakes: {
			of(afterGrant(notHeld(mistaken(wrongRelease, 2, 3)), readBack(4, 5, "oa", 1))),
			of(afterGrant(notHeld(mistaken(wrongRelease, 2, 3)), readBack(4, 2001, "oa", 1))),
		},
		grantedTTLs:      {of(afterGrant()), only(lost(acquired("a", 0, 1, 0)))},
		keptGrants:       {of(afterGrant(released("a", 2, 3))), of(afterGrant(released("a", 2, 2001)))},
		renewedTTLs:      {of(afterGrant(renewal)), of(afterGrant(lost(renewed("a", 2, 3))))},
		keptRenewals:     {of(afterGrant(renewal, released("a", 2500, 2501))), of(afterGrant(renewed("a", 1500, 2501)))},
		keptThroughCrash: {with(crash, of(afterGrant(renewal))), with(crash, of(afterGrant(renewed("a", 1500, 2501))))},
		orderedWaiters: {
			of(behindHolder(waiting(6, acquired("b", 10, 35, 2)), waiting(6, acquired("c", 25, 2100, 3)))),
			of(behindHolder(waiting(1, lost(acquired("b", 10, 35, 0))), waiting(6, acquired("c", 25, 2100, 3)))),
		},
		orderedHeadStarts: {
			only(upgraded, lost(acquired("b", 2, 9, 0)), waitsUrgently, readBack(4, 5, "oa", 1, "oc", "ob")),
			only(upgraded, waitsUrgently, readBack(4, 5, "oa", 1, "oc")),
		},
		undeliveredGrants:  {of(afterUndelivered(acquired("c", 2000, 2001, 2))), of(afterUndelivered(released("a", 4, 5), acquired("c", 6, 7, 2)))},
		repeatedGrants:     {of(afterGrant(acquired("a", 2, 3, 1))), of(afterGrant(lost(acquired("a", 2, 3, 0))))},
		succeededClaims:    {of(afterClaim(claimed("b", 2000, 2001, 5, 2))), of(afterClaim())},
		answeredClaims:     {only(claimedAs("b", 4, "outdated", 5, 0)), only(claimedAs("b", 4, "running", 3, 0))},
		readsOfValidLeases: {of(afterGrant(readBack(2, 3, "oa", 1))), of(afterGrant(readBack(2, 2001, "oa", 1)))},
		tracedHolders:      {of(afterUndelivered(readBack(4, 5, "oa", 1))), only(readBack(4, 5, "ox", 1))},
		answeredWaits:      {only(queued(1, acquired("a", 0, 1001, 1))), with(pause, only(queued(1, acquired("a", 0, 1001, 1))))},
		timelyExpiries:     {of(afterGrant(readBack(4100, 4101, "", 0))), of(afterGrant(lost(readBack(2, 3, "", 0)), readBack(4100, 4101, "", 0)))},
		shownQueues:        {of(afterGrant(readBack(2, 3, "oa", 1, "ob"))), only(onLock("t/0", readBack(2, 3, "", 0, "ob")))},
		orderedAttempts:    {ran(firstAttempt, secondAttempt), ran(failedAttempt(0, 1, 1, 10, 0), secondAttempt)},
		recordedSuccesses:  {ran(firstAttempt.acknowledged()), ran(firstAttempt.succeeding())},
		repeatedAttempts:   {ran(firstAttempt, secondAttempt), ran(secondAttempt)},
		lostClaims:         {ran(crashed(firstAttempt)), ran(crashed(failedAttempt(0, 1, 1, 1500, 1510)))},
		datedAttempts:      {ran(failedAttempt(0, 1, 6, 30, 40)).withGrantAt(20), ran(failedAttempt(0, 1, 4, 30, 40)).withGrantAt(20)},
		comparedRuns: {
			ran(firstAttempt).withReadAt(50, listed(0, "failed", 1, 1)).withReadAt(60, listed(0, "failed", 1, 1)),
			ran(firstAttempt).withReadAt(15, listed(0, "running", 1, 1)),
		},
		missedRuns:       {ran().withReadAt(1050, listed(0, "missed", 0, 0)), ran().withReadAt(1050, listed(0, "failed", 1, 1))},
		orderedRevisions: {of(afterClaim(claimed("b", 2000, 2001, 6, 2))), of(afterClaim(claimed("a", 2, 3, 5, 1)))},
		fullWindows:      {of(afterSpending(spending(1, acquired("b", 2, 3, 2)))), of(afterSpending(spending(1, acquired("b", 2, 1001, 2))))},
	}

	for kind := range caseKindCount {
		if slices.Contains([]caseKind{comparedDisks, comparedStates, recoveries}, kind) {
			continue // these need a cluster
		}
		t.Run(caseKinds[kind].what, func(t *testing.T) {
			for want, h := range []*history{cases[kind].excused, cases[kind].judged} {
				if got := judge(h); got.judged[kind] != want || len(got.wrong) > 0 {
					t.Errorf("got %d cases and the violations %q, want %d and none", got.judged[kind], got.wrong, want)
				}
			}
		})
	}
}

func TestTooFewJudgedCasesAreAShortfall(t *testing.T) {
	var cases judgedCases
	for kind := range cases {
		cases[kind] = 1_000_000
	}
	cases[lostClaims] = 1
	if got := cases.shortfalls(10); len(got) != 1 || !strings.HasPrefix(got[0], "got 1 at-most-once claims") {
		t.Errorf("got shortfalls %q, want one of at-most-once claims", got)
	}
}

func TestReportHasOneTotalForEachGuarantee(t *testing.T) {
	cases := judgedCases{shownHolders: 1200, listsOfHolders: 34, fullWindows: 5}
	totals := slices.DeleteFunc(strings.Split(cases.String(), "\n"), func(line string) bool { return !strings.HasPrefix(line, "JUDGED") })
	if len(totals) != 24 || totals[0] != "JUDGED S1 1234" || totals[23] != "JUDGED T9 0" {
		t.Errorf("got %q, want 24 totals from S1 with 1234 cases to T9 with none", totals)
	}
}

// A node that lags has not diverged.
func TestOnlyStatesAfterTheSameEntryDiverge(t *testing.T) {
	if !haveDiverged([]nodeState{{7, "a"}, {6, "c"}, {7, "b"}}) {
		t.Error("two states after entry 7: got no divergence")
	}
	if haveDiverged([]nodeState{{7, "a"}, {6, "b"}, {7, "a"}}) {
		t.Error("a node that lags: got a divergence")
	}
}

func TestOnlyDisagreementInALogIsAViolation(t *testing.T) {
	for log, want := range map[string][]string{
		`{"msg":"became leader"}`:      nil,
		"panic: oops":                  {`the log of n1 contains "panic: "`},
		`{"msg":"the nodes disagree"}`: {"violation of S14: n1 has logged that the nodes disagree"},
	} {
		if got := checkLog("n1", log); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", log, got, want)
		}
	}
}
