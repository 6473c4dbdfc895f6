package simulation

import (
	"context"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// The records of tasks with this name prefix are permanent. Others are kept for taskRetention.
const (
	permanentPrefix = "k"
	taskRetention   = 20 * time.Second
)

// taskUse is a client's attempt at a task.
type taskUse struct {
	name           string
	revision       uint64 // 0 if it has none
	text           string
	done, reported bool // the reported result, and whether it was reported
	reserved       bool // the claim is reserved, and no start has been acknowledged
}

// taskSighting is the state of a task as observed at some time between begin and end.
type taskSighting struct {
	name       string
	begin, end time.Time
	info       locktable.TaskInfo
}

// taskOptions returns the maximum number of attempts of a task, and whether it runs at most once.
// Both follow from its name.
func taskOptions(task string) (most uint32, once bool) {
	switch task[1] {
	case '1':
		most = 3
	case '2':
		most = 2
	}
	return most, task[0] == 'o'
}

// task returns the name of a task of the current generation: permanent (k), temporary (t) or
// at-most-once (o).
func (c *client) task() string { return c.lock([]string{"k", "k", "t", "o"}[c.rand.IntN(4)], 2) }

// runTask claims a task, works, and reports the result or disappears.
func (c *client) runTask(x *taskUse) {
	m := &keyUse{lock: taskLock(x.name), key: c.key(), first: time.Now(), task: x}
	c.oracle.history.begin(m)
	ttl := c.duration(time.Second, 4*time.Second)
	most, once := taskOptions(x.name)
	x.reserved = c.chance(30)
	a := &command.ClaimTask{
		Name: x.name, Key: m.key, Ttl: int64(ttl), Owner: m.key, MaxAttempts: most, AtMostOnce: once, Keep: -1,
		RetryDelay: int64(c.duration(0, 2*time.Second)), Revision: x.revision, Reserve: x.reserved,
	}
	if !strings.HasPrefix(x.name, permanentPrefix) {
		a.Keep = int64(taskRetention)
	}
	if c.chance(70) {
		a.Wait = int64(c.duration(200*time.Millisecond, 12*time.Second))
	}
	if !c.claimWithRetries(m, a) {
		return
	}
	for end := time.Now().Add(c.duration(0, 2*ttl)); time.Now().Before(end); {
		time.Sleep(min(ttl/3, time.Until(end)))
		if m.isValid(time.Now()) && c.chance(85) && !c.renewTask(m, ttl) {
			return
		}
	}
	switch n := c.rand.IntN(10); {
	case n < 2:
		c.count.add("claimants that vanished", 1)
	case n < 3:
		m.leaving(time.Now()) // releasing the lock key abandons the attempt
		c.releaseOnce(&keyUse{key: m.key, lock: m.lock, task: x})
	default:
		c.report(m, n < 8 && !x.reserved)
	}
}

// claimWithRetries claims a task, retrying with the same lock key while the outcome is unknown.
func (c *client) claimWithRetries(m *keyUse, a *command.ClaimTask) bool {
	giveUp := time.Now().Add(time.Duration(a.Wait) + c.duration(3*time.Second, 15*time.Second))
	for time.Now().Before(giveUp) {
		ctx, cancel := within(time.Duration(a.Wait) + clientTimeout)
		r := c.claimOnce(ctx, m, a, false)
		cancel()
		if r.err == nil && r.out.Code != locktable.Cancelled {
			return r.out.Code == locktable.Granted
		}
		c.sleep(20*time.Millisecond, 300*time.Millisecond)
	}
	return false
}

func (c *client) claimOnce(ctx context.Context, m *keyUse, a *command.ClaimTask, copied bool) *attempt {
	r := &attempt{op: opAcquire, copied: copied, sent: time.Now(), wait: time.Duration(a.Wait), patience: timeLeft(ctx)}
	m.touch(c.world)
	r.response, r.process = c.acquire(ctx, c.pick(), a, node.Policy{})
	c.finish(m, r)
	c.saw(a.Name, r)
	c.checkRevisionOutcome(a, r)
	if !copied && c.chance(8) {
		late := c.duration(200*time.Millisecond, 6*time.Second)
		other := c.copier()
		c.closing.Go(func() {
			time.Sleep(late)
			c.count.add("delayed copies of claims", 1)
			ctx, cancel := within(3 * time.Second)
			defer cancel()
			other.claimOnce(ctx, m, a, true)
		})
	}
	return r
}

// saw records what a rejected claim revealed about the task.
func (c *client) saw(name string, r *attempt) {
	if r.err == nil && r.out.Task != nil && r.out.Code == locktable.NotClaimable {
		c.oracle.history.sighted(&taskSighting{name, r.sent, r.responded, *r.out.Task})
	}
}

func (h *history) sighted(s *taskSighting) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sightings = append(h.sightings, s)
}

// renewTask reports progress, and may start a reserved claim. It returns false if the claim is lost.
func (c *client) renewTask(m *keyUse, ttl time.Duration) bool {
	ctx, cancel := within(ttl)
	defer cancel()
	progress := "half"
	ren := &command.RenewTask{Name: m.task.name, Key: m.key, Ttl: c.oracle.uniqueTTL(ttl), Progress: &progress}
	ren.Start = m.task.reserved && c.chance(60)
	r := &attempt{op: opRenew, sent: time.Now(), ttl: ren.Ttl}
	r.response, r.process = c.propose(ctx, c.pick(), command.FromRenewTask(ren))
	c.finish(m, r)
	if ren.Start && r.err == nil && r.out.Code == locktable.Renewed {
		m.task.reserved = false
		c.count.add("reserved claims started", 1)
	}
	return r.err != nil || r.out.Code == locktable.Renewed
}

// report finishes the attempt. It retries, sometimes even after an acknowledgement.
func (c *client) report(m *keyUse, done bool) {
	validUntil, started := m.validUntil(), time.Now()
	// A temporary record may expire before a retry. Half its retention leaves room for clock drift.
	remembered := func(responded time.Time) bool {
		return strings.HasPrefix(m.task.name, permanentPrefix) || responded.Sub(started) < taskRetention/2
	}
	m.task.done, m.task.reported, m.task.text = done, true, "by "+m.key
	m.leaving(time.Now())
	f := &command.FinishTask{Name: m.task.name, Key: m.key, Failed: !done, Text: m.task.text}
	for giveUp, acked := time.Now().Add(20*time.Second), false; time.Now().Before(giveUp); c.sleep(20*time.Millisecond, 300*time.Millisecond) {
		ctx, cancel := within(clientTimeout)
		r := &attempt{op: opFinish, sent: time.Now()}
		r.response, r.process = c.propose(ctx, c.pick(), command.FromFinishTask(f))
		cancel()
		c.finish(m, r)
		if r.err != nil {
			continue
		}
		good := r.out.Code == locktable.Finished
		switch {
		case good && acked:
			c.count.add("reports retried", 1)
		case m.task.revision > 0: // a newer revision may have replaced the record of this report
		case !good && !acked && c.oracle.wasBroken(m):
			c.count.add("reports of stopped attempts rejected", 1)
		case !good && acked && done && remembered(r.responded), !good && done && r.responded.Before(validUntil):
			c.violated("S12", "the report of task %s with token %d got code %d (acknowledged before: %v)", m.task.name, m.token,
				r.out.Code, acked)
		case !good:
			c.count.add("stale reports rejected", 1)
		}
		if acked = acked || good; !acked || !c.chance(40) {
			return
		}
	}
}

// readTasks reads random tasks until the simulation ends.
func (c *client) readTasks() {
	for time.Now().Before(c.end) {
		c.sleep(200*time.Millisecond, 2*time.Second)
		c.readTask(c.task())
	}
}

// readTask returns the state of a task from a linearizable read, or nil.
func (c *client) readTask(name string) *taskSighting {
	ctx, cancel := within(clientTimeout)
	defer cancel()
	s := &taskSighting{name: name, begin: time.Now()}
	if c.read(ctx, c.pick(), func(t *locktable.Table, _ locktable.Time) { s.info, _ = t.Task(name) }) != nil {
		return nil
	}
	s.end = time.Now()
	c.oracle.history.sighted(s)
	return s
}

// settleSome settles a random task if it has failed or its outcome is unknown.
func (c *client) settleSome() {
	name := c.lock([]string{"o", "o", "k"}[c.rand.IntN(3)], 2)
	s := c.readTask(name)
	if s == nil || s.info.Status != locktable.TaskUnknown && s.info.Status != locktable.TaskFailed {
		return
	}
	verdict := command.TaskVerdict(1 + c.rand.IntN(3))
	c.oracle.history.settle(taskLock(name))
	ctx, cancel := within(clientTimeout)
	defer cancel()
	for range 1 + c.rand.IntN(2) {
		c.propose(ctx, c.pick(), command.FromSettleTask(&command.SettleTask{Name: name, Token: s.info.Token, Verdict: verdict, Text: "settled"}))
	}
}

// stopSome stops the attempt of a random task if it is running, sometimes twice. Most commands make its
// claim stopping, and the others end it at once.
func (c *client) stopSome() {
	name := c.task()
	s := c.readTask(name)
	if s == nil || s.info.Status != locktable.TaskRunning {
		return
	}

	ctx, cancel := within(clientTimeout)
	defer cancel()
	for range 1 + c.rand.IntN(2) {
		c.propose(ctx, c.pick(), command.FromControlTask(&command.ControlTask{
			Name: name, Action: command.TaskControl_CONTROL_STOP, Token: s.info.Token, Now: c.chance(25), Owner: "operator", Reason: "it hangs",
		}))
	}
}

func (h *history) settle(lock string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.settled = append(h.settled, lock)
}
