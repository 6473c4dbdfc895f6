package node

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Each node checks by its own copy of the table who is let in, and a follower's copy is behind. So a change is acknowledged only when the others
// have it, too. A node that could not be asked may come back with an old copy: then the leader refuses the commands that it forwards until it has
// the new one. Neither costs a command anything.

const accessTopic = "access"

// How long a change waits for nodes that do not answer.
const accessPatience = time.Second

// acknowledged is the newest change of those who are let in that somebody may have been told of, as locktable.Accesses counts them.
type acknowledged struct{ atomic.Uint64 }

func (a *acknowledged) raise(seen uint64) {
	for old := a.Load(); seen > old && !a.CompareAndSwap(old, seen); {
		old = a.Load()
	}
}

// SettleAccess returns when all changes of those who are let in that came before count on every node that can answer. Its caller acknowledges
// a change after that. Without a majority, no node can do anything for its clients, and the next leader sees to it.
func (n *Node) SettleAccess(ctx context.Context) {
	var seen uint64
	if err := n.Read(ctx, func(t *locktable.Table, _ locktable.Time) { seen = t.AccessToken().Seen() }); err != nil || !n.clustered() {
		return
	}
	index := n.fsm.applied.Load()
	n.sendAccess(ctx, n.servers(), seen, index)
	n.awaitAccess(ctx, index)
	// Only now, or what clients do at the moment of a change would be refused to them.
	n.acknowledged.raise(seen)
	n.sendAccess(ctx, n.servers(), seen, 0)
}

// sendAccess tells the other servers of a change. With an index, it waits until they have it. Those that do not answer are left to the leader.
func (n *Node) sendAccess(ctx context.Context, to []raft.Server, seen, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, accessPatience)
	defer cancel()
	m := &command.Message{Topic: accessTopic, Body: binary.AppendUvarint(binary.AppendUvarint(nil, seen), index)}
	var all sync.WaitGroup
	for _, s := range to {
		if s.ID != n.selfID() {
			all.Go(func() {
				_, _ = n.askAt(ctx, string(s.Address), &command.PeerRequest{Op: &command.PeerRequest_Message{Message: m}})
			})
		}
	}
	all.Wait()
}

// hearAccess is told of a change that another node is about to acknowledge.
func (n *Node) hearAccess(message []byte) bool {
	seen, size := binary.Uvarint(message)
	if size <= 0 {
		return false
	}
	index, more := binary.Uvarint(message[size:])
	if more <= 0 {
		return false
	}
	if index == 0 {
		n.acknowledged.raise(min(seen, n.fsm.access.Load().Seen())) // the leader has it already, and only there it matters
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), accessPatience)
	defer cancel()
	return n.awaitAccess(ctx, index)
}

// awaitAccess returns when a change is applied here, and everything was answered that an older list has allowed before: it is in the queue before
// a command that does nothing.
func (n *Node) awaitAccess(ctx context.Context, index uint64) bool {
	if n.fsm.awaitApplied(ctx, index) != nil {
		return false
	}
	if n.isLeader() {
		return true
	}
	_, err := n.propose(ctx, command.FromPoll(&command.Poll{}))
	return err == nil
}

// isOutdated tells whether commands were let in by a list of accesses that is older than a change which was acknowledged. seen is 0 for those
// that need no rights, and from nodes that do not say.
func (n *Node) isOutdated(seen uint64) bool { return seen != 0 && seen < n.acknowledged.Load() }

// refuseOutdated answers commands that isOutdated is true for. Their node tries again until it has the newer list, and then has its clients ask
// anew.
func refuseOutdated(f *command.Forward) *command.PeerResponse {
	out := &command.Forwarded{}
	for range f.GetCommands() {
		out.Outcomes = append(out.Outcomes, &command.WireOutcome{Failure: command.WireOutcome_UNAVAILABLE})
	}
	return &command.PeerResponse{Op: &command.PeerResponse_Forwarded{Forwarded: out}}
}

// oldestAccess is by which list the commands of a batch were let in, or the oldest of several.
func oldestAccess(batch []*proposal) (seen uint64) {
	for _, p := range batch {
		if p.access != 0 && (seen == 0 || p.access < seen) {
			seen = p.access
		}
	}
	return seen
}
