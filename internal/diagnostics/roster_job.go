package diagnostics

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file has the rules for the replicas of one job: when a replica leaves the list, how long the
// list has been empty, and when an empty list is of no interest.

const (
	// lateRounds is how late a replica's next request may be. It covers the way of a request through
	// the leader, and an election.
	lateRounds = 7
	// claimRounds is what a replica has left while it holds the claim, because it does not ask while
	// it works. It covers the way of its next request through the leader.
	claimRounds = 4
	// graceRounds is how long a list may be empty without a notice. It outlasts a deployment.
	graceRounds = int(5 * time.Minute / RosterRound)

	// loopAfter keeps a single request about a job in a crontab from counting as a replica's loop.
	loopAfter = 10 * time.Second
	// takeoverAfter is how long after the last request an attempt shows that something else, such as
	// a crontab, now starts the job.
	takeoverAfter = 2 * time.Minute
	// maxReordering is how much later than a newer request an older one can arrive. A request that
	// seems older still shows that the cluster's wall clock has been set back.
	maxReordering = 30 * time.Second

	maxReplicasPerJob = 20
)

// rosterEntry is the latest request of a replica that is ready.
type rosterEntry struct {
	Replica
	roundsLeft int       // until it leaves the list
	receivedAt time.Time // by this node's monotonic clock; zero once a round has considered sending it
	askedHere  bool      // as opposed to at another node
}

// rosterJob is what a node knows about the replicas of one job.
type rosterJob struct {
	ready       []rosterEntry
	last        Replica // the one that asked last, even if it has left
	firstSeen   int64   // when the job was first asked about, by the wall clock
	hasLoop     bool    // it has been asked about for loopAfter
	emptyRounds int     // since the list became empty, or an attempt or a pause ended

	activity   taskActivity // at the previous review
	isReviewed bool
}

// taskActivity changes with each attempt and each pause, even one that falls between two rounds.
type taskActivity struct {
	fencingToken uint64
	pausedUntil  int64
}

// size returns how many entries the job counts towards maxReplicas.
func (j *rosterJob) size() int { return max(1, len(j.ready)) }

// supersedes reports whether r has asked after other.
func (r Replica) supersedes(other Replica) bool {
	return r.LastSeen > other.LastSeen || other.LastSeen-r.LastSeen > int64(maxReordering)
}

// add records a request. If the list cannot grow, a new replica replaces the one that has been
// silent for longest.
func (j *rosterJob) add(entry rosterEntry, mayGrow bool) {
	i := slices.IndexFunc(j.ready, func(known rosterEntry) bool { return known.Owner == entry.Owner })
	if i >= 0 {
		if !entry.supersedes(j.ready[i].Replica) {
			return
		}
		entry.Owner = j.ready[i].Owner // the usual request allocates nothing
		j.ready[i] = entry
	} else {
		isFull := len(j.ready) == maxReplicasPerJob || !mayGrow && len(j.ready) > 0
		if isFull {
			j.dropOldest()
		}
		entry.Owner = strings.Clone(entry.Owner)
		j.ready = append(j.ready, entry)
	}

	if entry.supersedes(j.last) {
		j.last = entry.Replica
	}
	j.firstSeen = min(j.firstSeen, entry.LastSeen)
	j.hasLoop = j.hasLoop || entry.LastSeen-j.firstSeen >= int64(loopAfter)
	j.emptyRounds = 0
}

func (j *rosterJob) dropOldest() {
	oldest := slices.MinFunc(j.ready, func(a, b rosterEntry) int { return cmp.Compare(a.LastSeen, b.LastSeen) })
	j.ready = slices.DeleteFunc(j.ready, func(entry rosterEntry) bool { return entry.Owner == oldest.Owner })
}

// age counts a round.
func (j *rosterJob) age() {
	if len(j.ready) == 0 {
		j.emptyRounds++
	}
	for i := range j.ready {
		j.ready[i].roundsLeft--
	}
}

// needsReview reports whether the state of the task matters. It does not while all replicas ask on
// time, so a healthy job costs no lookup.
func (j *rosterJob) needsReview() bool {
	isLate := func(entry rosterEntry) bool { return entry.roundsLeft < claimRounds }
	return len(j.ready) == 0 || slices.ContainsFunc(j.ready, isLate)
}

// review drops the replicas that have gone, and restarts the count of an empty list after an attempt
// or a pause.
func (j *rosterJob) review(report *task.Report, isPaused bool) {
	isRunning := report.Status == task.Running
	for i := range j.ready {
		if entry := &j.ready[i]; isRunning && entry.Owner == report.Owner {
			entry.roundsLeft = max(entry.roundsLeft, claimRounds)
		}
	}
	j.ready = slices.DeleteFunc(j.ready, func(entry rosterEntry) bool { return entry.roundsLeft <= 0 })
	if len(j.ready) == 0 {
		j.ready = nil // an empty list counts as one entry, so it must not keep the memory of twenty
	}

	activity := taskActivity{fencingToken: report.Token, pausedUntil: report.PausedUntil()}
	wasActive := j.isReviewed && activity != j.activity
	if isRunning || isPaused || wasActive {
		j.emptyRounds = 0
	}
	j.activity = activity
	j.isReviewed = true
}

// isObsolete reports whether the list is empty, and nobody expects the job to have replicas.
func (j *rosterJob) isObsolete(report *task.Report) bool {
	if len(j.ready) > 0 {
		return false
	}

	isForgotten := len(report.Schedules) == 0
	return !j.hasLoop || isForgotten || j.isTakenOver(report)
}

// isTakenOver reports whether an attempt has started for which no replica had asked.
func (j *rosterJob) isTakenOver(report *task.Report) bool {
	runs := report.PastRuns()
	if report.Status == task.Running {
		runs = report.Runs()
	}
	return slices.ContainsFunc(runs, func(run task.Run) bool {
		return run.Attempts > 0 && run.Started-j.last.LastSeen >= int64(takeoverAfter)
	})
}
