package simulation

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

const revisionUsers = 3

// deployRevisions claims one task with revisions that grow over time, but arrive out of order.
func (c *client) deployRevisions() {
	for time.Now().Before(c.end) {
		revision := 1 + uint64(time.Since(c.started)/(4*time.Second)) + c.rand.Uint64N(4)
		c.runTask(&taskUse{name: c.lock("v", 1), revision: revision})
		c.sleep(500*time.Millisecond, 4*time.Second)
	}
}

// checkRevisionOutcome checks that the response to a claim is about the claim's own revision.
func (c *client) checkRevisionOutcome(a *command.ClaimTask, r *attempt) {
	if a.Revision == 0 || r.err != nil || r.out.Task == nil {
		return
	}
	// A delayed copy of a reserved claim that has failed finds the previous run restored. The
	// frontend reports that as open.
	mayBeUndone := r.copied && a.Reserve
	switch task := r.out.Task; {
	case r.out.Code == locktable.Outdated && task.Revision <= a.Revision,
		r.out.Code == locktable.Granted && task.Revision != a.Revision,
		r.out.Code == locktable.NotClaimable && task.Status == locktable.TaskDone && task.Revision < a.Revision && !mayBeUndone:
		c.violated("S12", "a claim of revision %d of task %s got code %d with status %d and revision %d",
			a.Revision, a.Name, r.out.Code, task.Status, task.Revision)
	}
}

// revisionClaimed checks that the claim f has the highest revision of all that have started or are
// waiting, and starts a new run if that revision is new. oc.mu is held.
func (oc *oracle) revisionClaimed(i int, x *taskRecord, f *keyRecord) {
	highest := x.revision
	for _, waiter := range x.waiters {
		highest = max(highest, waiter.revision)
	}
	if f.revision < highest {
		oc.world.violated("S12", "entry %d starts revision %d of %s instead of %d", oc.entries[i].index, f.revision, f.lock, highest)
	}
	if f.revision > x.revision {
		x.previous = &taskRecord{revision: x.revision, over: x.over, attempts: x.attempts}
		x.revision, x.over, x.attempts = f.revision, 0, 0
		oc.world.count.add("revisions started", 1)
	}
}

// revisionRevoked checks that revoking the first claim of a revision restores the previous run.
// oc.mu is held.
func (oc *oracle) revisionRevoked(i int, x *taskRecord, e locktable.Event) {
	if x.attempts != 1 || e.Task.Revision != x.previous.revision {
		oc.world.violated("S12", "entry %d revokes attempt %d of task %s, and takes it from revision %d to %d",
			oc.entries[i].index, x.attempts, e.Lock, x.revision, e.Task.Revision)
	}
	x.revision, x.over, x.attempts = x.previous.revision, x.previous.over, x.previous.attempts
	oc.world.count.add("revisions revoked", 1)
}
