package simulation

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// eventKind is a step of a node at which a fault can start or end. The event precedes the step: a
// write has begun but is not durable, and a message has not left.
type eventKind string

const (
	termWrite          eventKind = "a write of the term"
	voteWrite          eventKind = "a write of a vote"
	firstSync          eventKind = "a leader's first sync"
	entryWrite         eventKind = "a write of entries"
	configurationWrite eventKind = "a write of a configuration"
	logDeletion        eventKind = "a deletion of entries"
	snapshotWrite      eventKind = "a write of a snapshot"

	preVoteRequest  eventKind = "a pre-vote request"
	voteRequest     eventKind = "a vote request"
	voteGranted     eventKind = "a granted vote"
	transferRequest eventKind = "a leadership transfer"
	appendRejected  eventKind = "a rejection of entries"
	snapshotRequest eventKind = "a transfer of a snapshot"
	firstCommit     eventKind = "a leader's first commit" // precedes the leader's next message

	proposal   eventKind = "a proposal" // the leader has built an entry, but not passed it to Raft
	entryApply eventKind = "an apply"
	// The leader has committed a follower's batch, unless it has failed.
	forwardResponse eventKind = "a response to a forwarded batch"

	noEvent eventKind = ""
)

// event is one occurrence. The goroutine that has caused it is blocked until resume is called.
type event struct {
	process *process
	resume  func()
}

// events passes events to the faults that wait for them.
type events struct {
	mu      sync.Mutex // guards waiting, and the subscriptions in it
	waiting []*subscription
}

// subscription waits for one event.
type subscription struct {
	kind eventKind
	skip int // the number of events to let pass first
	got  chan event
}

// emit reports an event of l, and returns when all of its subscribers have resumed it.
func (v *events) emit(kind eventKind, l *process) {
	if kind == noEvent || l.isDead() {
		return
	}
	var blocked sync.WaitGroup
	v.mu.Lock()
	v.waiting = slices.DeleteFunc(v.waiting, func(s *subscription) bool {
		if s.kind != kind {
			return false
		}
		if s.skip--; s.skip >= 0 {
			return false
		}
		blocked.Add(1)
		s.got <- event{l, sync.OnceFunc(blocked.Done)}
		return true
	})
	v.mu.Unlock()
	blocked.Wait()
}

// subscribe returns a subscription, which must be passed to await.
func (v *events) subscribe(kind eventKind, skip int) *subscription {
	s := &subscription{kind: kind, skip: skip, got: make(chan event, 1)}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.waiting = append(v.waiting, s)
	return s
}

// await returns the event of s, which the caller must resume, or false if ctx ends first.
func (v *events) await(ctx context.Context, s *subscription) (event, bool) {
	select {
	case e := <-s.got:
		return e, true
	case <-ctx.Done():
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if i := slices.Index(v.waiting, s); i >= 0 {
		v.waiting = slices.Delete(v.waiting, i, i+1)
		return event{}, false
	}
	return <-s.got, true
}

// messageEvent returns the event that precedes a request or a response.
func messageEvent(message any) eventKind {
	switch m := message.(type) {
	case *raft.RequestPreVoteRequest:
		return preVoteRequest
	case *raft.RequestVoteRequest:
		return voteRequest
	case *raft.TimeoutNowRequest:
		return transferRequest
	case *raft.InstallSnapshotRequest:
		return snapshotRequest
	case *raft.RequestVoteResponse:
		if m.Granted {
			return voteGranted
		}
	case *raft.AppendEntriesResponse:
		if !m.Success {
			return appendRejected
		}
	}
	return noEvent
}

// appendEvent returns the event that precedes a write of entries to the log of l.
func appendEvent(l *process, entries []*raft.Log) eventKind {
	switch {
	case slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration }):
		return configurationWrite
	case entries[0].Type == raft.LogNoop && l.isLeader():
		return firstSync
	}
	return entryWrite
}

// sending is called before l sends a Raft request. It fails if l exits first.
func (w *world) sending(l *process, request any) error {
	if err := l.awaitRunning(nil); err != nil {
		return err
	}
	w.rules.sending(l, request)
	if req, ok := request.(*raft.AppendEntriesRequest); ok && l.hasFirstCommit(req.Term) {
		w.events.emit(firstCommit, l)
	}
	w.events.emit(messageEvent(request), l)
	return l.awaitRunning(nil)
}

// hasFirstCommit reports whether l has committed an entry of term, the first time that it has.
func (l *process) hasFirstCommit(term uint64) bool {
	if l.committedTerm.Load() >= term {
		return false
	}
	var committed bool
	l.disk.change(func() { committed = l.disk.termAt(l.commitIndex()) == term })
	return committed && l.committedTerm.Swap(term) < term
}
