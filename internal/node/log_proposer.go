package node

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Bounds of the proposer.
const (
	// Commands may wait for the log in this number. Beyond it new acquires are refused, so that what waits can still be
	// answered in time; twice as much may wait of what frees locks.
	maxPending = 1 << 16
	// Commands of clients in one entry: measured, fewer and more are slower.
	maxBatch = 512
	// Polls, of a thousand keys each, that an entry carries after a pause.
	maxRescue = 128
	// An entry is filled up to this many bytes (one command more may go beyond it). Entries up to this size fit into
	// what the storage has prepared on disk, also when the disk is full.
	maxBatchBytes = 256 << 10
	// After a gap of this length between two entries, be it that the log stalled or the process was paused, the waiters
	// of this node are polled in the next entry, before their grace can fire in it.
	pollGap = 3 * time.Second
	// While anything can expire, an idle leader moves the clock at least this often, so that the time that a failover
	// may add to a lease stays below it.
	maxTick = time.Second
)

// proposal is a command on its way through the log.
type proposal struct {
	cmd  *command.Command
	at   time.Duration // when it was put into the queue, on the queue's clock
	term uint64        // if not 0, the command is void in every other term
	// By which list of accesses its client was let in; 0: it needs no rights. See access.go.
	access uint64
	out    locktable.Outcome
	err    error
	// A leader may have received it, although no answer came: whatever comes of sending it again, it may be done.
	unsure bool
	group  *group // nil for a background proposal
	first  bool   // the first queued proposal of its group; see queue.senders
	limit  int    // the queue rejects the proposal if it holds this many
	// Whoever sets it may send to done: who finishes it, or the stall, which then sets gaveUp.
	settled atomic.Bool
	gaveUp  bool
	// Who proposed it does not wait for the outcome; it is tried again until then. Zero: it is tried once.
	until time.Time
	queue *queue // where it is put then
}

func (p *proposal) finish(err error) {
	if p.tryAgain(err) {
		return
	}
	switch {
	case !p.unsure:
	case err != nil && !errors.Is(err, ErrUnknown):
		err = fmt.Errorf("%w: %w", ErrUnknown, err)
	case err == nil && p.out.Code == locktable.NoSession && (p.cmd.GetRelease() != nil || p.cmd.GetHandOver() != nil):
		err = fmt.Errorf("%w: its session has ended since it was first sent", ErrUnknown)
	}
	if p.settled.CompareAndSwap(false, true) {
		p.err = err
		if p.group == nil {
			p.queue.owed.Add(-1)
		} else {
			p.group.settle()
		}
	}
}

// giveUp tells who waits for p that the log does not answer, unless nobody does.
func (p *proposal) giveUp() {
	if p.until.IsZero() && p.settled.CompareAndSwap(false, true) {
		p.gaveUp = true
		p.group.settle()
	}
}

// tryAgain puts p into the queue again if it failed for want of a leader and there is time left.
func (p *proposal) tryAgain(err error) bool {
	if p.until.IsZero() || !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrUnknown) {
		return false
	}
	p.access, p.limit = 0, math.MaxInt // the node itself wants it
	return time.Now().Before(p.until) && p.queue.put(p) == nil
}

// group holds the proposals of one sender, which is woken once, when all of them are settled.
type group struct {
	proposals []proposal
	unsettled atomic.Int32
	done      chan struct{} // receives one value when unsettled reaches zero
}

func (g *group) settle() {
	if g.unsettled.Add(-1) == 0 {
		g.done <- struct{}{}
	}
}

// groupPool recycles groups. Single commands have their own pool, so that they never pin the large
// slice of a batch. Each node has its own, because a channel must not leave its synctest bubble.
type groupPool struct{ single, multiple sync.Pool }

func (gp *groupPool) poolFor(size int) *sync.Pool {
	if size == 1 {
		return &gp.single
	}
	return &gp.multiple
}

// get returns a group of size unsettled proposals.
func (gp *groupPool) get(size int) *group {
	g, ok := gp.poolFor(size).Get().(*group)
	if !ok {
		g = &group{done: make(chan struct{}, 1)}
	}
	g.proposals = slices.Grow(g.proposals[:0], size)[:size]
	g.unsettled.Store(int32(size))
	for i := range g.proposals {
		g.proposals[i].group = g
	}
	return g
}

// put recycles g. All of its proposals must have finished; one that was given up is still in use.
func (gp *groupPool) put(g *group) {
	clear(g.proposals)
	gp.poolFor(len(g.proposals)).Put(g)
}

// queue holds the commands that wait for the next entry.
type queue struct {
	wake  chan struct{} // has a value when pending may be non-empty, or as long as awaited
	began time.Time     // carries the monotonic reading
	owed  atomic.Int64  // commands for which nobody waits, from before they are put until they are finished

	mu      sync.Mutex // guards all below
	pending []*proposal
	senders int // groups with a proposal in pending
	awaited int // by await
	closed  bool
}

func newQueue() *queue { return &queue{wake: make(chan struct{}, 1), began: time.Now()} }

// now reads the queue's clock, which is never 0.
func (q *queue) now() time.Duration { return max(1, time.Since(q.began)) }

// oldest returns when the command was put that waits longest; 0: none waits.
func (q *queue) oldest() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) == 0 {
		return 0
	}
	return q.pending[0].at
}

// put appends a single proposal, unless the queue is closed or too long.
func (q *queue) put(p *proposal) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	p.at, p.first = q.now(), true
	return q.appendLocked(p)
}

// putGroup appends the proposals of g, and fails those that the queue cannot take.
func (q *queue) putGroup(g *group) {
	q.mu.Lock()
	defer q.mu.Unlock()
	at, first := q.now(), true
	for i := range g.proposals {
		p := &g.proposals[i]
		p.at, p.first = at, first
		if err := q.appendLocked(p); err != nil {
			p.finish(err)
		} else {
			first = false
		}
	}
}

func (q *queue) appendLocked(p *proposal) error {
	switch {
	case q.closed:
		return ErrStopping
	case len(q.pending) >= p.limit:
		return ErrOverloaded
	}
	q.pending = append(q.pending, p)
	if p.first {
		q.senders++
	}
	if n := len(q.pending); n == 1 || n == maxBatch || p.first && q.senders == q.awaited {
		q.signal()
	}
	return nil
}

func countSenders(batch []*proposal) (n int) {
	for _, p := range batch {
		if p.first {
			n++
		}
	}
	return n
}

func (q *queue) senderCount() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.senders
}

// owe puts a command for which nobody waits. It is tried again for so long.
func (q *queue) owe(c *command.Command, patience time.Duration) error {
	q.owed.Add(1)
	err := q.put(&proposal{cmd: c, limit: 2 * maxPending, until: time.Now().Add(patience), queue: q})
	if err != nil {
		q.owed.Add(-1)
	}
	return err
}

// isIdle tells whether no command waits, and none is owed. One that was just taken is not in the queue, and not yet at the log.
func (q *queue) isIdle() bool { return q.len() == 0 && q.owed.Load() == 0 }

// signal has whoever takes from the queue look at it, and at the clock.
func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// await returns true when n commands wait, or false when timeUp is ready before. Only who takes them may call it.
func (q *queue) await(n int, timeUp <-chan time.Time) bool {
	for !q.has(n) {
		select {
		case <-q.wake:
		case <-timeUp:
			return q.has(n)
		}
	}
	return true
}

// has tells whether n commands wait. If not, wake gets a value when they do.
func (q *queue) has(n int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.awaited = n
	return q.senders >= n || len(q.pending) >= maxBatch
}

// take moves the commands of one entry, in order, to batch.
func (q *queue) take(batch []*proposal) []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	size := 0
	for len(batch) < len(q.pending) && len(batch) < maxBatch && size < maxBatchBytes {
		p := q.pending[len(batch)]
		size += command.Size(p.cmd)
		batch = append(batch, p)
	}
	q.senders -= countSenders(batch)
	rest := copy(q.pending, q.pending[len(batch):])
	clear(q.pending[rest:])
	q.pending = q.pending[:rest]
	return batch
}

// putBack puts a batch that was taken at the head of the queue again.
func (q *queue) putBack(batch []*proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.senders += countSenders(batch)
	q.pending = append(slices.Clone(batch), q.pending...)
}

// close refuses all later commands. The ones that wait are still taken.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.pending)
}

// giveUp tells all who wait for what is in the queue that the log does not answer. Their commands stay in it.
func (q *queue) giveUp() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range q.pending {
		p.giveUp()
	}
}

// fail answers everything that waits with err.
func (q *queue) fail(err error) {
	for batch := q.take(nil); len(batch) > 0; batch = q.take(nil) {
		for _, p := range batch {
			p.finish(err)
		}
	}
}

// proposer turns queued commands into log entries, one entry in flight at a time, and ticks while the node is idle. It
// runs only while the node leads; run ends when it does not.
type proposer struct {
	schema *command.Schema
	raft   *raft.Raft
	fsm    *fsm
	clock  *clock
	queue  *queue
	stall  *stall
	obs    Observer
	parks  *waiters
	own    *ownLog // nil: raft writes
	noLog  bool    // nobody does

	batch []*proposal // of run

	turn        sync.Mutex // held while an entry is made and applied; guards all below
	wall        wallClock
	cmds        []*command.Command
	sleepsUntil locktable.Time // run does, unless it is woken
}

// run proposes until it loses leadership (false) or stop is closed and the queue is empty (true).
func (p *proposer) run(stop <-chan struct{}) bool {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	g := newGatherer(p.queue)
	defer g.stop()
	for {
		// Whoever is ready to run may have a command to add; a lone one is not delayed by this.
		runtime.Gosched()
		g.gather()
		if p.batch = p.queue.take(p.batch[:0]); len(p.batch) > 0 {
			n, sent := countSenders(p.batch), time.Now()
			if !p.propose() {
				return false
			}
			g.done(n, sent)
			continue
		}
		wait := p.rest()
		if wait <= 0 {
			if !p.propose() {
				return false
			}
			continue
		}
		timer.Reset(wait)
		select {
		case <-p.queue.wake:
		case <-timer.C:
			if !p.leads() {
				return false // nobody had anything to propose, and so did not notice
			}
		case <-stop:
			if p.queue.len() == 0 {
				return true
			}
		}
	}
}

// leads tells whether Raft still sees this node as the leader of the term for which its clock was started.
func (p *proposer) leads() bool {
	_, term, ok := p.clock.read()
	return ok && p.raft.State() == raft.Leader && p.raft.CurrentTerm() == term
}

// rest returns for how long an idle leader need not look again.
func (p *proposer) rest() time.Duration {
	p.turn.Lock()
	defer p.turn.Unlock()
	now, _, ok := p.clock.read()
	if !ok {
		return electedCheck
	}
	wait := min(p.untilTick(now), electedCheck)
	p.sleepsUntil = now.Add(wait)
	return wait
}

// untilTick returns how long an idle leader may let the clock stand: until the next deadline, and at most maxTick after
// the last entry, if anything can expire at all.
func (p *proposer) untilTick(now locktable.Time) time.Duration {
	next := p.fsm.nextDeadline.Load()
	if next == math.MaxInt64 {
		return time.Hour
	}
	return min(locktable.Time(next).Sub(now), p.fsm.now().Add(maxTick).Sub(now))
}

// begin puts into p.cmds what an entry needs beside the commands of clients. calendar: one of them needs that.
func (p *proposer) begin(term uint64, now locktable.Time, calendar bool) {
	p.cmds = p.cmds[:0]
	if now.Sub(p.fsm.now()) > pollGap {
		polls := p.parks.polls()
		p.cmds = append(p.cmds, polls[:min(len(polls), maxRescue)]...)
	}
	if c := p.reading(term, now, calendar); c != nil {
		p.cmds = append(p.cmds, c)
	}
}

// propose writes the batch (none: a tick) as one entry and answers its commands. It returns false if the node lost
// leadership.
func (p *proposer) propose() bool {
	p.turn.Lock()
	defer p.turn.Unlock()
	now, term, ok := p.clock.read()
	if !ok || term != p.raft.CurrentTerm() {
		// Elected anew without having noticed: the clock has to be started anew, too.
		p.fail(ErrUnavailable)
		return false
	}
	p.batch = dropVoid(p.batch, term)
	p.begin(term, now, slices.ContainsFunc(p.batch, func(b *proposal) bool { return needsCalendar(b.cmd) }))
	own := len(p.cmds)
	for _, b := range p.batch {
		p.cmds = append(p.cmds, p.dated(b.cmd))
	}
	if p.noLog {
		p.answer(p.applyEntry(now, len(p.batch))[own:])
		return true
	}
	entry := p.schema.NewEntry(term, int64(now), p.cmds)
	data, err := command.Encode(entry)
	if err != nil {
		p.fail(fmt.Errorf("%w: %w", ErrMalformed, err))
		return true
	}
	start := time.Now()
	oldest := p.queue.now()
	if len(p.batch) > 0 {
		oldest = p.batch[0].at
	}
	p.fsm.own.Store(&ownEntry{data: data, entry: entry})
	defer p.fsm.own.Store(nil)
	p.stall.start(oldest, p.batch)
	response, err := p.commit(term, data)
	p.stall.end()
	if err != nil {
		p.fail(proposeError(err))
		return false
	}
	outcomes, ok := response.([]locktable.Outcome)
	if !ok || len(outcomes) != len(p.cmds) {
		p.fail(ErrUnknown) // the entry was not understood; the node is on its way out
		return false
	}
	p.obs.Committed(len(p.batch), time.Since(start))
	p.answer(outcomes[own:])
	return true
}

// commit returns when an entry is in the log and applied, with the response of fsm.Apply.
func (p *proposer) commit(term uint64, data []byte) (response any, err error) {
	if p.own != nil {
		return p.own.write(term, data)
	}
	f := p.raft.Apply(data, 0)
	if err := f.Error(); err != nil {
		return nil, err
	}
	return f.Response(), nil
}

// answer tells the commands of the batch what came of them.
func (p *proposer) answer(outcomes []locktable.Outcome) {
	for i, b := range p.batch {
		b.out = outcomes[i]
		b.finish(nil)
	}
	clear(p.batch)
}

// dropVoid answers the commands that may not be proposed in this term (0: not by this node), and returns the others.
func dropVoid(batch []*proposal, term uint64) []*proposal {
	return slices.DeleteFunc(batch, func(p *proposal) bool {
		void := p.term != 0 && p.term != term
		if void {
			p.finish(ErrUnavailable)
		}
		return void
	})
}

func (p *proposer) fail(err error) {
	for _, b := range p.batch {
		b.finish(err)
	}
	clear(p.batch)
}

// proposeError tells what certainly did not happen from what may still happen.
func proposeError(err error) error {
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipTransferInProgress) ||
		errors.Is(err, raft.ErrEnqueueTimeout) {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}
