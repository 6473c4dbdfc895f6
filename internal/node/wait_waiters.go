package node

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Keys named by one Poll, so that an entry stays well within its bounds.
const keysPerPoll = 1000

// waiters are the clients that are parked on this node. A waiter is registered before its acquire is proposed, so that
// no grant can pass it by.
type waiters struct {
	count atomic.Int64 // of all parked, to keep Apply cheap when nobody waits

	mu       sync.Mutex                // guards all below, and since, kept, next, early and wake of every waiter
	byKey    map[locktable.Key]*waiter // the newest with the key; the others follow by next
	restores int                       // how often the table was replaced
}

// waiter is one parked client, with its request.
type waiter struct {
	a      Queued
	policy Policy
	asked  time.Time         // before it was proposed
	placed locktable.Outcome // Waiting
	// By which it was told that its place is lost, though another request with the key may have it; nil: not yet.
	lost *locktable.Outcome

	key locktable.Key
	// Of several that wait with one key, the events of an attachment concern only its own.
	requestID uint64
	// The task that it waits for; "": it waits for a lock.
	task string
	// Its wait, or that of one after it, outlasts the grace, so that its place, if it has one, has to be polled for.
	polled bool
	// Before its place was last asked or polled for, so that it lasts for the grace from then on, at least.
	kept time.Time
	// When it got its place; 0: not yet.
	since    locktable.Time
	restores int // of waiters, when it was parked
	next     *waiter
	// The newest that it was told before it had a place. That may be about an earlier place.
	early *locktable.Outcome
	// Gets the outcome that ends the wait, or nil if that cannot be heard here. Made with the place: most have none.
	ended chan *locktable.Outcome
	// Called when something has come, or nil; see Postponed.
	wake func()
}

func newWaiters() *waiters { return &waiters{byKey: make(map[locktable.Key]*waiter)} }

// park registers p.
func (w *waiters) park(p *waiter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p.restores = w.restores
	p.next = w.byKey[p.key]
	p.polled = p.polled || p.next != nil && p.next.polled
	w.byKey[p.key] = p
	w.count.Add(1)
}

// leave takes p out.
func (w *waiters) leave(p *waiter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count.Add(-1)
	before := w.byKey[p.key]
	switch {
	case before != p:
		for before.next != p {
			before = before.next
		}
		before.next = p.next
	case p.next != nil:
		w.byKey[p.key] = p.next
	default:
		delete(w.byKey, p.key)
	}
}

// deliver wakes the parked clients that the events of an entry concern. now is the entry's time. An event that belongs to
// an earlier place of the same key, or to another connection, is not theirs.
func (w *waiters) deliver(now locktable.Time, events []locktable.Event) {
	if w.count.Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := 0; i < len(events); i++ {
		e := &events[i]
		if endsWait(e.Kind) {
			w.deliverLocked(e.Key, e.RequestID, outcome(now, events[i:]))
		}
		if e.Kind == locktable.EventGranted && e.Set > 1 {
			i += e.Set - 1 // the other locks of the set were told with it
		}
	}
}

// deliverTo wakes the client that waits with key over the connection that attachment names.
func (w *waiters) deliverTo(key locktable.Key, requestID uint64, o locktable.Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deliverLocked(key, requestID, o)
}

func (w *waiters) deliverLocked(key locktable.Key, requestID uint64, o locktable.Outcome) {
	for p := w.byKey[key]; p != nil; p = p.next {
		if p.requestID == requestID && !p.isOld(o) {
			p.resolve(o)
		}
	}
}

// isOld tells whether o is the end of an earlier place of p: an acquire that was sent to two leaders got one from each. Within
// one entry, waits run out before anything is asked for.
func (p *waiter) isOld(o locktable.Outcome) bool {
	if o.Now != p.since {
		return o.Now < p.since
	}
	ranOut := o.Code == locktable.NotClaimable && (o.Task == nil || o.Task.Status < locktable.TaskDone)
	return o.Code == locktable.Held || ranOut
}

// endsWait tells whether an event of that kind ends the wait of the client that it concerns.
func endsWait(k locktable.EventKind) bool { return k.EndsWait() }

// recheck tells every parked client that has a place what became of it in t. It is called after the table was replaced by
// a snapshot, which leaves no events.
func (w *waiters) recheck(t *locktable.Table) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.restores++
	for _, p := range w.byKey {
		for ; p != nil; p = p.next {
			p.resolveBy(t)
		}
	}
}

// queued notes that p has got a place, at the cluster time now. If the table was replaced since p was parked, its events
// may have been lost.
func (w *waiters) queued(p *waiter, now locktable.Time, view func(func(*locktable.Table))) {
	w.mu.Lock()
	p.since, p.ended = now, make(chan *locktable.Outcome, 1)
	if p.early != nil && !p.isOld(*p.early) {
		p.resolve(*p.early)
	}
	missed := p.restores != w.restores
	w.mu.Unlock()
	if missed {
		view(func(t *locktable.Table) {
			w.mu.Lock()
			defer w.mu.Unlock()
			p.resolveBy(t)
		})
	}
}

// resolveBy tells p its fate if its place is in t, or was and is gone. A table that has not got as far as the acquire of p says
// nothing about it.
func (p *waiter) resolveBy(t *locktable.Table) {
	if p.since == 0 || t.Now() < p.since {
		return
	}
	i, known := p.in(t)
	mine := i.RequestID == p.requestID
	switch {
	case known && i.Held && (mine || i.RequestID == 0):
		p.resolve(locktable.Outcome{
			Code: locktable.Granted, Mode: i.Mode, Slots: i.Slots, Permits: i.Permits, Token: i.Token, TTL: i.TTL, Deadline: i.Deadline, Now: t.Now(),
			Task: p.taskIn(t), Locks: locktable.JoinNames(append([]string{i.Lock}, i.Names[min(1, len(i.Names)):]...)),
		})
	case known && !i.Held && mine:
	case !known && p.isOver(t):
		p.resolve(locktable.Outcome{Code: locktable.NotClaimable, Task: p.taskIn(t), Now: t.Now()})
	default:
		p.resolve(locktable.Outcome{Code: locktable.Cancelled, Now: t.Now()})
	}
}

// in returns what the key of p stands for in t, unless that is nothing or something else than what p waits for.
func (p *waiter) in(t *locktable.Table) (locktable.KeyInfo, bool) {
	i, known := t.Key(p.key)
	if i.Task != (p.task != "") || i.Task && i.Lock != p.task {
		return i, false
	}
	return i, known
}

// taskIn returns how the task that p waits for stands in t, or nil.
func (p *waiter) taskIn(t *locktable.Table) *locktable.TaskInfo {
	if i, ok := t.Task(p.task); ok {
		return &i
	}
	return nil
}

// isOver tells whether p waits for a task that is over in t.
func (p *waiter) isOver(t *locktable.Table) bool {
	i := p.taskIn(t)
	return i != nil && i.Status >= locktable.TaskDone
}

// resolve ends the wait of p, unless it knows its fate already.
func (p *waiter) resolve(o locktable.Outcome) {
	if p.since == 0 {
		if p.early == nil || p.early.Now <= o.Now {
			p.early = &o
		}
		return
	}
	p.end(&o)
}

// end has p go on, with its outcome or, if it cannot wait here any longer, with nil.
func (p *waiter) end(o *locktable.Outcome) {
	select {
	case p.ended <- o:
		p.wakeLocked()
	default:
	}
}

// polls returns commands that say that the clients of all parked keys are still there.
func (w *waiters) polls() []*command.Command {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []*command.Command
	var p *command.Poll
	for key, newest := range w.byKey {
		if !newest.polled {
			continue
		}
		if p == nil || len(p.Keys) == keysPerPoll {
			p = &command.Poll{}
			out = append(out, command.FromPoll(p))
		}
		p.Keys = append(p.Keys, key.Reveal())
	}
	return out
}

// keptSince notes that the places of the keys were polled for after the time at.
func (w *waiters) keptSince(keys []string, at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, k := range keys {
		key, _ := locktable.ParseKey(k)
		for p := w.byKey[key]; p != nil; p = p.next {
			if at.After(p.kept) {
				p.kept = at
			}
		}
	}
}

// lastKept is how long ago the place of p was last asked or polled for, at most.
func (w *waiters) lastKept(p *waiter) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(p.kept)
}

// outcome is the answer to the acquire of a client whose wait ended with the first of the events. Those of a set come one after the other.
func outcome(now locktable.Time, events []locktable.Event) locktable.Outcome {
	return locktable.WaitOutcome(now, events)
}
