package simulation

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

const (
	controlledTask   = "controlled"
	controlledPeriod = 2 * time.Second
	// A pause that an operator could not end lasts this long. It must outlast the operator's reliance on
	// it by more than the wall clock can be wrong.
	pauseDuration = time.Minute
)

// TestControls runs random faults against operators who pause and trigger one job, and who set limits.
func TestControls(t *testing.T) {
	if testing.Short() {
		t.Skip("a short run has too few pauses that overlap")
	}

	all, hours := runSeeds(t, runs{seeds: 4, length: 4 * time.Minute}, runs{},
		func(seed uint64, length time.Duration) options {
			o := optionsOf(seed, length)
			o.clients = 0
			o.workloads = []string{"controls"}
			return o
		})

	if !t.Failed() {
		checkMinimums(t, all, hours, map[string]int{
			"T3: calls during a pause": 400, "resumes during another's pause": 20,
			"scheduled runs started": 50, "manual runs": 20, "triggers resent": 50, "open windows decided": 50,
		})
	}
}

// controls is a workload in which two operators pause a job, and a third triggers it and sends each
// trigger again. No scheduled run starts while an operator relies on a pause (T3), a trigger starts one
// run at most, and a limit with an open window takes that of its first request.
type controls struct {
	mu         sync.Mutex // guards all below
	pauses     []reliance
	calls      []jobCall
	manualRuns map[int64]bool // by their scheduled times
	// maxManualRuns counts the triggers. A copy without a response counts too, because it may arrive
	// after the next trigger, when the job has forgotten its request ID.
	maxManualRuns int
}

// reliance is the time from the acknowledgement of a pause until its operator starts to end it.
type reliance struct {
	operator    string
	from, until time.Time
}

// jobCall is a host's claim that has got a response.
type jobCall struct {
	sent, answered     time.Time
	startsScheduledRun bool
}

// begin starts the clients.
func (x *controls) begin(w *world, users *sync.WaitGroup) {
	x.manualRuns = map[int64]bool{}
	for i, step := range []func(*client){x.call, x.pause, x.pause, x.trigger, useOpenWindow} {
		c := w.newClient(110 + i)
		users.Go(func() {
			for time.Now().Before(c.end) {
				step(c)
			}
		})
	}
}

// send proposes cmd through a random node.
func (c *client) send(cmd *command.Command) response {
	ctx, cancel := within(clientTimeout)
	defer cancel()
	r, _ := c.propose(ctx, c.pick(), cmd)
	return r
}

func (r *response) has(code locktable.Code) bool { return r.err == nil && r.out.Code == code }

// call claims the job's current run, and completes it at once.
func (x *controls) call(c *client) {
	c.sleep(200*time.Millisecond, time.Second)
	m := c.pick()
	wall, ok := c.wallClockOf(m)
	if !ok {
		return
	}

	const every = int64(controlledPeriod)
	start := wall.UnixNano() / every * every
	claim := &command.ClaimTask{
		Name: controlledTask, Key: c.key(), Ttl: int64(2 * time.Second), Keep: -1,
		SlotStart: start, SlotEnd: start + every, Schedule: &command.TaskSchedule{Every: every},
	}
	sent := time.Now()
	ctx, cancel := within(clientTimeout)
	defer cancel()
	got, _ := c.acquire(ctx, m, claim, node.Policy{})
	if got.err != nil {
		return
	}

	isGranted := got.has(locktable.Granted)
	isManual := isGranted && got.out.Task.IsManual()
	x.mu.Lock()
	x.calls = append(x.calls, jobCall{sent, time.Now(), isGranted && !isManual})
	if isManual {
		x.manualRuns[got.out.Task.SlotStart] = true
	}
	x.mu.Unlock()

	if isGranted {
		c.send(command.FromFinishTask(&command.FinishTask{Name: controlledTask, Key: claim.Key}))
	}
}

// pause pauses the job for a while. Both operators give the same reasons, and each uses a reason only
// once, so that a delayed resume cannot end that operator's next pause.
func (x *controls) pause(c *client) {
	c.sleep(time.Second, 15*time.Second)
	c.keys++
	operator, reason := fmt.Sprint("operator ", c.id), fmt.Sprint("deployment ", c.keys)

	paused := c.send(command.FromControlTask(&command.ControlTask{
		Name: controlledTask, Action: command.TaskControl_CONTROL_PAUSE, Owner: operator, Reason: reason, Duration: int64(pauseDuration),
	}))
	if paused.has(locktable.Done) {
		from := time.Now()
		c.sleep(time.Second, 8*time.Second)
		x.mu.Lock()
		x.pauses = append(x.pauses, reliance{operator, from, time.Now()})
		x.mu.Unlock()
	}

	resume := command.FromControlTask(&command.ControlTask{
		Name: controlledTask, Action: command.TaskControl_CONTROL_RESUME, Owner: operator, Reason: reason,
	})
	for c.send(resume).err != nil && time.Now().Before(c.end) {
		c.sleep(100*time.Millisecond, time.Second)
	}
}

// trigger sends one trigger three times, with time for its run in between.
func (x *controls) trigger(c *client) {
	c.keys++
	trigger := command.FromControlTask(&command.ControlTask{
		Name: controlledTask, Action: command.TaskControl_CONTROL_TRIGGER, Owner: "operator", RequestId: uint64(c.keys),
	})

	accepted, unanswered := 0, 0
	for range 3 {
		c.sleep(time.Second, 4*time.Second)
		switch r := c.send(trigger); {
		case r.has(locktable.Done):
			accepted++
		case r.err != nil && !r.hadNoEffect():
			unanswered++
		}
	}

	c.count.add("triggers resent", max(0, accepted-1))
	x.mu.Lock()
	defer x.mu.Unlock()
	x.maxManualRuns += min(1, accepted) + unanswered
}

// useOpenWindow sets the limit of a new lock without a window, and then uses it as a rate limit.
func useOpenWindow(c *client) {
	c.sleep(time.Second, 5*time.Second)
	key := c.key()
	name := "sr" + key
	if r := c.send(command.FromPutLimit(&command.PutLimit{Name: name, Slots: 2, KeepPer: true})); !r.has(locktable.Done) {
		return
	}
	defer c.send(command.FromRemoveLimit(&command.RemoveLimit{Name: name}))

	c.sleep(0, 5*time.Second) // time for a snapshot and a restart
	ctx, cancel := within(clientTimeout)
	defer cancel()
	acquire := &command.Acquire{Name: name, Key: key, Owner: key, Ttl: int64(time.Second), Slots: rateSlots, Per: int64(ratePer), Take: 1}
	got, _ := c.acquire(ctx, c.pick(), acquire, node.Policy{})
	if !got.has(locktable.Granted) {
		return
	}

	c.count.add("open windows decided", 1)
	if got.out.Slots != 2 || got.out.Permits.Per != ratePer {
		c.violated("a rate limit", "%s has %d permits per %v, want 2 per %v", name, got.out.Slots, got.out.Permits.Per, ratePer)
	}
}

func (x *controls) verify(w *world) {
	for _, call := range x.calls {
		if call.startsScheduledRun {
			w.count.add("scheduled runs started", 1)
		}
	}
	for _, pause := range x.pauses {
		x.verifyPause(w, pause)
	}

	w.count.add("manual runs", len(x.manualRuns))
	if len(x.manualRuns) > x.maxManualRuns {
		w.violated("a request ID", "%d triggers have started %d manual runs", x.maxManualRuns, len(x.manualRuns))
	}
}

func (x *controls) verifyPause(w *world, pause reliance) {
	isDuring := func(at time.Time) bool { return at.After(pause.from) && at.Before(pause.until) }
	for _, other := range x.pauses {
		if isDuring(other.until) {
			w.count.add("resumes during another's pause", 1)
		}
	}

	for _, call := range x.calls {
		if !isDuring(call.sent) || !isDuring(call.answered) {
			continue
		}
		w.judged("T3", "calls during a pause")
		if call.startsScheduledRun {
			w.violated("T3", "a scheduled run started at %v, during the pause of %s", call.sent.Sub(w.started), pause.operator)
		}
	}
}
