//go:build linux && torture

package torture

import (
	"fmt"
	"strings"
)

// A checker that excuses every case passes too. So each checker counts the cases that it has
// judged: those to which it has applied its rule, and that no excuse covered.

// A caseKind is one kind of case that a checker judges.
type caseKind int

const (
	shownHolders caseKind = iota
	listsOfHolders
	succeededLeases
	succeededRedisLeases
	fullSemaphores
	comparedNumbers
	joinedReaders
	grantedWriters
	orderedTokens
	harmlessMistakes
	grantedTTLs
	keptGrants
	renewedTTLs
	keptRenewals
	keptThroughCrash
	comparedDisks
	orderedWaiters
	orderedHeadStarts
	undeliveredGrants
	repeatedGrants
	succeededClaims
	answeredClaims
	readsOfValidLeases
	comparedStates
	tracedHolders
	stoppedLeases
	answeredWaits
	recoveries
	timelyExpiries
	shownQueues
	orderedAttempts
	recordedSuccesses
	repeatedAttempts
	lostClaims
	datedAttempts
	comparedRuns
	missedRuns
	orderedRevisions
	fullWindows
	caseKindCount
)

// caseKinds describes each kind. The guarantee is a number in docs/concepts/guarantees.md, or empty.
//
// A run with -torture.coverage=all needs perMinute cases for each of its minutes. That is at most a
// quarter of what two busy cores reach. It is 0 for cases that are counted only at the end: the
// Redis workload has minimums of its own, and the checks of the nodes fail if they cannot judge all.
var caseKinds = [caseKindCount]struct {
	guarantee string
	perMinute float64
	what      string
}{
	shownHolders:         {"S1", 1000, "responses that showed the holder of an exclusive lock"},
	listsOfHolders:       {"S1", 30, "reads that showed several holders"},
	succeededLeases:      {"S2", 300, "valid leases that another grant followed"},
	succeededRedisLeases: {"S2", 0, "valid Redis leases that another grant followed"},
	fullSemaphores:       {"S2", 20, "grants that filled a semaphore"},
	comparedNumbers:      {"S2", 40, "pairs of leases whose permit numbers were compared"},
	joinedReaders:        {"S2", 10, "grants to a reader beside another"},
	grantedWriters:       {"S2", 5, "grants to a writer"},
	orderedTokens:        {"S3", 500, "grants that were requested after another had been received"},
	harmlessMistakes:     {"S4", 20, "wrong requests after which a read showed the lease"},
	grantedTTLs:          {"S5", 500, "TTLs of grants"},
	keptGrants:           {"S5", 300, "requests that found their lease within its first TTL"},
	renewedTTLs:          {"S6", 100, "TTLs of renewals"},
	keptRenewals:         {"S6", 10, "requests that found their lease within a renewed TTL"},
	keptThroughCrash:     {"S7", 0.2, "requests that found their lease after a crash of all nodes"},
	comparedDisks:        {"S7", 0, "data directories that were compared with the final state"},
	orderedWaiters:       {"S8", 40, "waiters that a later client could have overtaken"},
	orderedHeadStarts:    {"S8", 10, "queues that had waiters with and without a head start"},
	undeliveredGrants:    {"S9", 1, "undelivered grants that another grant followed"},
	repeatedGrants:       {"S10", 50, "retries that returned a grant"},
	succeededClaims:      {"S12", 10, "valid task claims that another claim followed"},
	answeredClaims:       {"S12", 20, "responses to the claim of a revision"},
	readsOfValidLeases:   {"S13", 100, "reads during a valid lease"},
	comparedStates:       {"S14", 0, "nodes whose final states were compared"},
	tracedHolders:        {"S15", 300, "holders that were traced to an acquire"},
	stoppedLeases:        {"S16", 3, "valid leases that were force-released before another grant"},
	answeredWaits:        {"L1", 40, "waits at a healthy node"},
	recoveries:           {"L2", 0.4, "recoveries"},
	timelyExpiries:       {"L3", 10, "unreleased leases whose lock was seen after their expiry"},
	shownQueues:          {"L4", 50, "reads that showed a queue"},
	orderedAttempts:      {"T1", 20, "attempts that followed a valid claim"},
	recordedSuccesses:    {"T2", 10, "acknowledged successes"},
	repeatedAttempts:     {"T2", 1.5, "second attempts of a run"},
	lostClaims:           {"T2", 3, "at-most-once claims that were lost within their window"},
	datedAttempts:        {"T3", 15, "attempts that were certainly granted after their scheduled time"},
	comparedRuns:         {"T8", 20, "runs that were compared with the history"},
	missedRuns:           {"T8", 5, "missed or skipped times in the history"},
	orderedRevisions:     {"T9", 10, "claims of a revision that followed another"},
	fullWindows:          {"", 5, "full windows of a rate limit"},
}

// judgedCases has the number of cases of each kind.
type judgedCases [caseKindCount]int

// plus returns the sum of two counts.
func (cases judgedCases) plus(other judgedCases) judgedCases {
	for kind, n := range other {
		cases[kind] += n
	}
	return cases
}

// shortfalls lists the kinds of which a run of this many minutes has judged too few.
func (cases judgedCases) shortfalls(minutes float64) []string {
	var all []minimum
	for kind, n := range cases {
		all = append(all, minimum{caseKinds[kind].what, n, caseKinds[kind].perMinute})
	}
	return belowMinimum(minutes, all...)
}

// String has a line for each kind, and then a line such as "JUDGED S1 1234" for each guarantee.
// tools/fault-report reads those.
func (cases judgedCases) String() string {
	var lines, guarantees []string
	totals := map[string]int{}
	for kind, n := range cases {
		guarantee := caseKinds[kind].guarantee
		lines = append(lines, fmt.Sprintf("%-3s %s: %d", guarantee, caseKinds[kind].what, n))
		if _, isListed := totals[guarantee]; !isListed && guarantee != "" {
			guarantees = append(guarantees, guarantee)
		}
		totals[guarantee] += n
	}

	for _, guarantee := range guarantees {
		lines = append(lines, fmt.Sprintf("JUDGED %s %d", guarantee, totals[guarantee]))
	}
	return strings.Join(lines, "\n")
}
