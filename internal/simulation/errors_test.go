package simulation

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// No fault justifies an internal error, whether a node returns it to a client or logs it.

// clientErrors are the errors of a valid request that have an error code of their own. The service
// reports any other as an internal error.
var clientErrors = []error{
	node.ErrUnknown, node.ErrStopping, node.ErrUnavailable, node.ErrDiskFull, node.ErrOverloaded, node.ErrNotYetSupported,
}

// checkError checks the errors with which m has answered a request. A client that has hung up gets none.
func (w *world) checkError(ctx context.Context, m *machine, r *response) {
	hasCode := slices.ContainsFunc(clientErrors, func(err error) bool { return errors.Is(r.err, err) })
	if r.err != nil && !hasCode && ctx.Err() == nil {
		w.violated("the rules for errors", "%s has returned an internal error: %v", m.name, r.err)
	}
	for i := range r.pipelined {
		w.checkError(ctx, m, &r.pipelined[i])
	}
}

// faultSymptoms are the texts by which a logged error is recognized as the result of a fault.
var faultSymptoms = []string{
	// The disk is failing, full or hung.
	syscall.EIO.Error(),
	syscall.ENOSPC.Error(),
	storage.ErrHung.Error(),
	// Raft's message to another node has failed, or has been rejected.
	"failed to appendEntries to",
	"failed to heartbeat to",
	"failed to make requestVote RPC",
	"failed to send snapshot to",
	"failed to install snapshot",
	"failed to copy snapshot",
	"failed to receive whole snapshot",
	"peer has newer term",
	// A lagging follower needs an entry or a snapshot that a newer snapshot has replaced.
	"failed to get log",
	"failed to open snapshot",
	// Raft takes no snapshot during a change of the members or a transfer, and the node tries again.
	"cannot take snapshot now",
	raft.ErrLeadershipTransferInProgress.Error(),
}

// checkLogLine checks a line that m has logged. Without faults, even a warning is a false alarm.
func (w *world) checkLogLine(m *machine, line string) {
	isError := strings.HasPrefix(line, "level=ERROR")
	isWarning := strings.HasPrefix(line, "level=WARN")
	isSymptom := slices.ContainsFunc(faultSymptoms, func(text string) bool { return strings.Contains(line, text) })
	switch {
	case strings.Contains(line, "the nodes disagree"):
		w.violated("S14", "%s: %s", m.name, line)
	case isError && !isSymptom:
		w.violated("the rules for errors", "%s has logged an internal error: %s", m.name, line)
	case strings.Contains(line, "wall clock back") && w.opts.drift > 0:
		w.count.add("steps back of the wall clock", 1) // a fast leader's cluster time has put it ahead
	case (isError || isWarning) && w.undisturbed.Load():
		w.violated("the rules for findings", "%s has logged a problem in a healthy cluster: %s", m.name, line)
	}
}
