package simulation

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

const (
	scheduleUsers = 3
	scheduledTask = "cron"
	// The wall clock of a process is wrong by up to this much.
	maxWallClockError = 3 * time.Second
)

// Two schedules share the task. Their periods are never equal.
var schedulePeriods = []time.Duration{7 * time.Second, 11 * time.Second}

// schedules is a workload of hosts that run a scheduled task. A task has one claimant at a time, and
// a scheduled run that has succeeded is not claimed again (S12, T2).
type schedules struct {
	holdLog

	runsMu    sync.Mutex                // guards the maps below
	newest    map[scheduledRun]uint64   // the highest fencing token of its claims
	succeeded map[scheduledRun][]uint64 // the fencing tokens of its acknowledged successes
}

// scheduledRun is a period of the cluster's wall clock, in nanoseconds since the Unix epoch.
type scheduledRun struct{ start, end int64 }

// begin starts the clients.
func (s *schedules) begin(w *world, users *sync.WaitGroup) {
	s.newest, s.succeeded = map[scheduledRun]uint64{}, map[scheduledRun][]uint64{}
	for i := range scheduleUsers {
		c := w.newClient(75 + i)
		users.Go(func() {
			for time.Now().Before(c.end) {
				c.sleep(200*time.Millisecond, 4*time.Second)
				s.run(c, schedulePeriods[c.rand.IntN(len(schedulePeriods))])
			}
		})
	}
}

// run claims the current run of a schedule, works, and reports the result or disappears.
func (s *schedules) run(c *client, period time.Duration) {
	m, every, ttl := c.pick(), int64(period), c.duration(time.Second, 3*time.Second)
	wall, ok := c.wallClockOf(m)
	if !ok {
		return
	}

	start := wall.UnixNano() / every * every
	a := &command.ClaimTask{
		Name: scheduledTask, Key: c.key(), Ttl: int64(ttl), Keep: -1, MaxAttempts: 3, Wait: int64(c.duration(0, 3*time.Second)),
		SlotStart: start, SlotEnd: start + every, Schedule: &command.TaskSchedule{Every: every},
	}
	sent := time.Now()
	ctx, cancel := within(time.Duration(a.Wait) + clientTimeout)
	got, _ := c.acquire(ctx, m, a, node.Policy{})
	cancel()
	if got.err == nil && got.out.Code == locktable.Invalid {
		c.violated("S12", "the claim %v is invalid: %s", a, got.out.Detail)
	}
	if got.err != nil || got.out.Code != locktable.Granted {
		return
	}
	run, token := scheduledRun{got.out.Task.SlotStart, got.out.Task.SlotEnd}, got.out.Token
	if run.start%every != 0 {
		c.violated("S12", "a claim with a period of %v got the run of %v", period, time.Unix(0, run.start))
	}
	from, until := time.Now(), sent.Add(validity(ttl))
	c.sleep(0, ttl)
	finish, succeeded := &command.FinishTask{Name: a.Name, Key: a.Key, Failed: c.chance(30)}, false
	if c.chance(85) {
		if now := time.Now(); now.Before(until) {
			until = now
		}
		ctx, cancel := within(clientTimeout)
		r, _ := c.propose(ctx, c.pick(), command.FromFinishTask(finish))
		cancel()
		succeeded = r.err == nil && r.out.Code == locktable.Finished && !finish.Failed
	}
	s.add(heldPeriod{scheduledTask, token, from, until})
	s.runsMu.Lock()
	defer s.runsMu.Unlock()
	s.newest[run] = max(s.newest[run], token)
	if succeeded {
		s.succeeded[run] = append(s.succeeded[run], token)
		c.count.add("scheduled runs done", 1)
	}
}

// wallClockOf reads the cluster's wall clock through m, as a frontend does to compute the current run.
func (w *world) wallClockOf(m *machine) (wall time.Time, ok bool) {
	ctx, cancel := within(clientTimeout)
	defer cancel()

	var read atomic.Int64 // the call can outlast its client
	got, _ := w.call(ctx, m, func(ctx context.Context, n *node.Node) response {
		return response{err: n.Read(ctx, func(table *locktable.Table, now locktable.Time) {
			at, _ := table.Calendar(now)
			read.Store(at)
		})}
	})
	return time.Unix(0, read.Load()), got.err == nil && read.Load() != 0
}

func (s *schedules) verify(w *world) {
	s.holdLog.verify(w)
	for run, tokens := range s.succeeded {
		if len(tokens) > 1 || tokens[0] != s.newest[run] {
			w.violated("T2", "the run scheduled for %v succeeded with the tokens %v, and was claimed with token %d",
				time.Unix(0, run.start), tokens, s.newest[run])
		}
	}
}
