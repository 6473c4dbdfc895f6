package simulation

import (
	"slices"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// copies compares the requests for each command with its copies in the log. A second release usually
// finds nothing to release, so the checks do not wait for harm:
//   - A command that is not idempotent is in the log no more often than clients have sent it (S10).
//   - Each outcome that a node reports is the outcome of a separate copy, which was applied after the
//     request was sent (S15).
//
// Commands with request IDs are not covered. The oracle finds those in the log by their IDs.
type copies struct {
	mu   sync.Mutex // guards byID, and its values
	byID map[string]*commandCopies
}

// commandCopies is what has become of the requests with one commandID.
type commandCopies struct {
	cmd      *command.Command
	sent     int // without the requests that have certainly had no effect
	logged   []loggedCopy
	reported []response
}

// loggedCopy is one copy of a command in the log.
type loggedCopy struct {
	at    time.Time // when a node first applied it
	clock locktable.Time
	code  locktable.Code
}

// mustNotRepeat reports whether a second copy of c could change the lock table. It is independent of
// the nodes' own list, so that a mistake in that list is noticed. Transactions are the exception:
// for those, it asks Txn.Idempotent, as the nodes do.
func mustNotRepeat(c *command.Command) bool {
	switch op := c.GetOp().(type) {
	case *command.Command_Release:
		return op.Release.GetRequest() == 0
	case *command.Command_HandOver:
		return op.HandOver.GetRequest() == 0
	case *command.Command_Conditional:
		return op.Conditional.GetTtl() == 0
	case *command.Command_ControlTask:
		return op.ControlTask.GetAction() != command.TaskControl_CONTROL_STOP
	case *command.Command_Txn:
		return !op.Txn.Idempotent()
	case *command.Command_Break, *command.Command_EndSession, *command.Command_SettleTask,
		*command.Command_PutLimit, *command.Command_RemoveLimit:
		return true
	}
	return false
}

// sending records a request for cmd, whose commandID is id.
func (x *copies) sending(id string, cmd *command.Command) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.byID[id] == nil {
		x.byID[id] = &commandCopies{cmd: cmd}
	}
	x.byID[id].sent++
}

// answered records a node's response, even if it is then lost.
func (x *copies) answered(r *response) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch known := x.byID[r.commandID]; {
	case known == nil:
	case r.hadNoEffect():
		known.sent--
	case r.err == nil:
		known.reported = append(known.reported, *r)
	}
}

// applied records a copy in the log. It returns false if that is one copy too many.
func (x *copies) applied(w *world, id string, outcome *locktable.Outcome) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	known := x.byID[id]
	if known == nil {
		return true
	}
	known.logged = append(known.logged, loggedCopy{at: time.Now(), clock: outcome.Now, code: outcome.Code})
	if !mustNotRepeat(known.cmd) {
		return true
	}
	w.judged("S10", "commands that must not repeat")
	return len(known.logged) <= known.sent
}

// verify finds the copy behind each reported outcome. It runs at the end, because a follower can
// respond a moment before the oracle has seen the entry.
func (x *copies) verify(w *world) {
	for _, known := range x.byID {
		unreported := known.logged
		for _, r := range known.reported {
			w.judged("S15", "reported outcomes")
			i := slices.IndexFunc(unreported, func(c loggedCopy) bool {
				return c.clock == r.out.Now && c.code == r.out.Code && !c.at.Before(r.proposedAt)
			})
			if i < 0 {
				w.violated("S15", "a request at %v got code %d, but the log has no such copy of %v",
					r.proposedAt.Sub(w.started), r.out.Code, known.cmd)
				continue
			}
			unreported = slices.Delete(unreported, i, i+1)
		}
	}
}
