package simulation

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// A race inside Raft needs several things to happen within about a millisecond, which faults at
// random times almost never arrange. The faults in this file therefore start and end at events.
//
// An episode opens with a fault that threatens the leader, and has a few more faults that wait for
// what follows. The seed draws each one's action and its two events independently, for example
// "hold the messages to a node from a proposal until a write of the term".

// trigger is a fault that lasts from one event to another.
type trigger struct {
	action
	from, until eventKind
	skipFrom    int           // the number of from events to let pass
	skipUntil   int           // the number of until events to let pass
	longest     time.Duration // it ends after this time even without the event
	elsewhere   bool          // it affects another node than the one with the event
}

// weighted is an option of a random choice.
type weighted[T any] struct {
	weight int
	value  T
}

func draw[T any](r *rand.Rand, options []weighted[T]) T {
	sum := 0
	for _, o := range options {
		sum += o.weight
	}
	for i, at := 0, r.IntN(sum); ; i++ {
		if at -= options[i].weight; at < 0 {
			return options[i].value
		}
	}
}

var (
	openingActions = []weighted[action]{
		{8, isolateAction}, {4, holdAction}, {2, crashAction}, {2, pauseAction}, {2, transferAction}, {2, roundTripAction}, {1, replaceAction},
	}
	laterActions = []weighted[action]{
		{10, stallAction}, {2, isolateAction}, {2, cutAction}, {4, holdAction}, {3, crashAction}, {1, pauseAction}, {1, transferAction},
	}
	triggerEvents = []weighted[eventKind]{
		{4, termWrite},
		{2, voteWrite},
		{4, firstSync},
		{2, entryWrite},
		{1, configurationWrite},
		{1, logDeletion},
		{1, snapshotWrite},
		{1, preVoteRequest},
		{1, voteRequest},
		{1, voteGranted},
		{1, transferRequest},
		{1, appendRejected},
		{1, snapshotRequest},
		{4, firstCommit},
		{2, proposal},
		{1, entryApply},
		{2, forwardResponse},
	}
	openingEvents = []weighted[eventKind]{{3, proposal}, {1, forwardResponse}}
	// Most episodes have none of these, so they get additional triggers, which otherwise cost nothing.
	rareEvents    = []weighted[eventKind]{{2, configurationWrite}, {1, transferRequest}, {1, appendRejected}, {2, snapshotRequest}}
	skippedEvents = []weighted[int]{{6, 0}, {2, 1}, {1, 2}}
)

// drawTriggers returns the faults of an episode. The first one opens it.
func drawTriggers(r *rand.Rand, election time.Duration) []trigger {
	// Uniform on a logarithmic scale, so that every order of magnitude is tried.
	duration := func(least, most time.Duration) time.Duration {
		return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), r.Float64()))
	}
	triggers := []trigger{{
		action: draw(r, openingActions), from: draw(r, openingEvents), until: draw(r, triggerEvents), skipUntil: draw(r, skippedEvents),
		longest: duration(3*election, 8*election),
	}}
	add := func(from eventKind) {
		t := trigger{
			action: draw(r, laterActions), from: from, until: draw(r, triggerEvents),
			skipFrom: draw(r, skippedEvents), skipUntil: draw(r, skippedEvents), longest: duration(election/20, 5*election),
		}
		t.elsewhere = !t.stalls && r.IntN(3) == 0
		triggers = append(triggers, t)
	}
	for range 2 + r.IntN(6) {
		add(draw(r, triggerEvents))
	}
	for range r.IntN(4) {
		add(draw(r, rareEvents))
	}
	// Any action can also happen while the step that triggers it is stalled.
	for i := range triggers {
		triggers[i].stalls = triggers[i].stalls || r.IntN(5) == 0
	}
	return triggers
}

// episode is a few triggers that are armed together.
type episode struct {
	*world
	running sync.WaitGroup
}

// triggeredFaults runs one episode. Its triggers depend only on the seed and the episode's number.
func (w *world) triggeredFaults() {
	n, election := w.episodes.Add(1), w.opts.timing.Election
	triggers := drawTriggers(rand.New(rand.NewPCG(w.opts.seed, n<<32)), election)
	defer w.fault("triggered faults", "of episode %d", n)()
	e := &episode{world: w}
	defer e.running.Wait()
	armed, disarm := context.WithCancel(context.Background())
	defer disarm()

	opening := w.events.subscribe(triggers[0].from, 0)
	for _, t := range triggers[1:] {
		s := w.events.subscribe(t.from, t.skipFrom)
		e.running.Go(func() { e.fire(armed, t, s) })
	}
	for _, m := range w.machines {
		e.running.Go(func() { e.keepWriting(armed, m) })
	}
	ctx, cancel := context.WithTimeout(armed, recovery)
	defer cancel()
	e.fire(ctx, triggers[0], opening)
	e.awaitCatchUp() // which has events of its own
}

// awaitCatchUp waits for a moment, and then for a limited time until all nodes have the entries that
// are committed now.
func (e *episode) awaitCatchUp() {
	last, deadline := e.oracle.lastIndex(), time.Now().Add(recovery)
	time.Sleep(e.opts.timing.Election / 2)
	for _, m := range e.machines {
		for e.appliedIndex(m) < last && time.Now().Before(deadline) {
			time.Sleep(e.opts.timing.Election / 2)
		}
	}
}

// keepWriting sends commands to m, so that every leader has entries to commit and to lose.
func (e *episode) keepWriting(ctx context.Context, m *machine) {
	for ctx.Err() == nil {
		if n := e.serving(m); n != nil {
			writeThrough(ctx, n)
		}
		time.Sleep(e.between(time.Millisecond, e.opts.timing.Election))
	}
}

// fire waits for the first event of t, to which start is subscribed, and returns when the fault is
// over. It does nothing if ctx ends first.
func (e *episode) fire(ctx context.Context, t trigger, start *subscription) {
	first, ok := e.events.await(ctx, start)
	if !ok {
		return
	}
	defer first.resume()
	m := first.process.machine
	if t.elsewhere {
		m = e.other(m)
	}
	e.count.add("triggered: "+t.name, 1)
	e.count.add("triggered at "+string(t.from), 1)
	e.note("at %s on %s: %s %s until %s, stalling: %v", t.from, first.process.machine.name, t.name, m.name, t.until, t.stalls)
	end, stop := t.begin(e, m), e.events.subscribe(t.until, t.skipUntil)
	if !t.stalls {
		first.resume()
	}
	ctx, cancel := within(t.longest)
	defer cancel()
	if last, ok := e.events.await(ctx, stop); ok {
		defer last.resume()
		e.note("at %s on %s: end of %s %s", t.until, last.process.machine.name, t.name, m.name)
	} else {
		e.note("end of %s %s", t.name, m.name)
	}
	end()
}
