package task_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// These tests check the guarantees T1 to T9 against the real lock table and the real diagnostics.
// hosts_test.go acts as the hosts and operators of one job. The oracle in oracle_test.go knows only
// what they did and what the manual says.

var (
	seedsFlag = flag.Int("promises.seeds", 0, "how many seeds each test of the task guarantees tries (default 40, or 6 with -short)")
	seedFlag  = flag.Uint64("promises.seed", 0, "the first seed of the tests of the task guarantees")
)

func eachSeed(t *testing.T, try func(seed uint64) error) {
	t.Helper()
	n, failures := *seedsFlag, 0
	if n == 0 {
		if n = 40; testing.Short() {
			n = 6
		}
	}
	for seed := *seedFlag; seed < *seedFlag+uint64(n); seed++ {
		if err := try(seed); err != nil {
			t.Errorf("-promises.seed=%d: %v", seed, err)
			if failures++; failures == 3 {
				return
			}
		}
	}
}

// requireCases fails if a check has judged too few cases for its silence to mean anything.
func requireCases(t *testing.T, least int, judged map[string]int) {
	t.Helper()
	for what, n := range judged {
		if *seedsFlag == 0 && n < least {
			t.Errorf("there were only %d %s, want at least %d", n, what, least)
		}
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func newTable(wall time.Time) *locktable.Table {
	table := locktable.New(locktable.DefaultSettings())
	table.Apply(0, []*command.Command{
		command.FromRaise(&command.Raise{Version: command.Version}), command.FromCalendar(&command.Calendar{At: wall.UnixNano()}),
	})
	return table
}

// TestScheduledJobsKeepTheirPromises checks T1 to T8, with each feature alone and with all together.
func TestScheduledJobsKeepTheirPromises(t *testing.T) {
	all := []feature{waiters, reservations, longRuns, atLeast, edits, operators, pauses, triggers, clockSteps, busyLocks, oldClients}
	mixes := map[string][]feature{"plain": nil, "all": all, "edits and operators": {edits, operators, longRuns}}
	mixes["queues"] = []feature{waiters, longRuns}
	mixes["pauses and triggers"] = []feature{pauses, triggers, waiters, reservations, operators}
	mixes[string(severalOwners)] = []feature{severalOwners, pauses, triggers, clockSteps, operators, waiters}
	mixes[string(lateCalls)] = []feature{lateCalls}
	mixes[string(interruptions)] = []feature{interruptions, reservations, waiters}
	mixes[string(smallSteps)] = []feature{smallSteps}
	mixes["all with steps of one second"] = []feature{smallSteps, waiters, reservations, longRuns, atLeast, edits, operators, pauses, triggers}
	mixes["clock steps and operators"] = []feature{clockSteps, operators, pauses, triggers, longRuns}
	mixes[string(deletions)] = []feature{deletions, waiters, reservations, longRuns, operators, pauses, triggers}
	mixes[string(stops)] = []feature{stops, waiters, reservations, longRuns, atLeast, operators, pauses, triggers}
	mixes["loops"] = []feature{loops}
	mixes["all with loops"] = append([]feature{loops}, all...)
	for _, f := range all {
		mixes[string(f)] = []feature{f}
	}
	for name, features := range mixes {
		t.Run(name, func(t *testing.T) {
			judged := map[string]int{}
			eachSeed(t, func(seed uint64) error {
				w := newWorld(seed, features)
				err := w.simulate()
				judged["attempts that started"] += w.oracle.attempts
				judged["calls that had to start an attempt"] += w.oracle.dueChecks
				judged["moments at which the job had to be overdue"] += w.oracle.overdueChecks
				judged["runs in the history"] += w.oracle.historyChecks
				return err
			})
			requireCases(t, 50, judged)
		})
	}
}

// In these seeds, an overdue job is edited so often that the task drops the schedule whose deadline was
// missed. T5 and T7 hold until that edit, and again from the next missed deadline.
func TestMissedDeadlineLastsAsLongAsItsSchedule(t *testing.T) {
	for _, seed := range []uint64{496, 527, 963} {
		if err := newWorld(seed, []feature{lateCalls}).simulate(); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// TestAdviceClearsFindingsWithoutRepeatingWork adds the operator in advice_test.go.
func TestAdviceClearsFindingsWithoutRepeatingWork(t *testing.T) {
	for name, features := range map[string][]feature{
		"plain": {advice},
		"mixed": {advice, waiters, reservations, longRuns, atLeast, edits, operators, pauses, triggers, busyLocks, oldClients},
	} {
		t.Run(name, func(t *testing.T) {
			remedies := 0
			eachSeed(t, func(seed uint64) error {
				w := newWorld(seed, features)
				err := w.simulate()
				remedies += w.remedies
				return err
			})
			requireCases(t, 10, map[string]int{"errors that the operator cleared": remedies})
		})
	}
}

// TestRevisionsKeepTheirPromise checks T9, and that no build waits for a task that is not running.
func TestRevisionsKeepTheirPromise(t *testing.T) {
	starts, dismissals := 0, 0
	eachSeed(t, func(seed uint64) error {
		r := rand.New(rand.NewPCG(seed, 2))
		for range 10 {
			d := &deployments{table: newTable(time.Unix(1e9, 0)), builds: map[string]*command.ClaimTask{}}
			for step := range 80 {
				if d.step(r, step); d.broken != nil {
					return d.broken
				}
			}
			starts, dismissals = starts+d.starts, dismissals+d.dismissals
		}
		return nil
	})
	requireCases(t, 50, map[string]int{"builds that started": starts, "builds that were outdated": dismissals})
}

// deployments is a set of builds that claim one task with their revisions.
type deployments struct {
	table   *locktable.Table
	now     locktable.Time
	builds  map[string]*command.ClaimTask // by lock key
	waiting []string
	holder  string
	working bool   // the holder has started its work
	highest uint64 // the highest revision whose work has started
	broken  error

	starts, dismissals int
}

func (d *deployments) step(r *rand.Rand, step int) {
	d.now = d.now.Add(time.Second)
	d.apply(command.FromPoll(&command.Poll{Keys: slices.Clone(d.waiting)}))
	switch n := r.IntN(10); {
	case n < 4:
		a := &command.ClaimTask{
			Name: "d", Key: fmt.Sprintf("%032x", step+1), Ttl: int64(8 * time.Second), Keep: -1, Wait: pick[int64](r, -1, -1, 0, 5e9),
			Revision: uint64(1 + step/6 + r.IntN(4)), Reserve: r.IntN(3) > 0,
		}
		if d.builds[a.Key] = a; d.apply(command.FromClaimTask(a)).Code == locktable.Outdated {
			d.outdated(a.Key)
		}
	case n < 6 && d.holder != "" && !d.working:
		d.start()
		d.apply(command.FromRenewTask(&command.RenewTask{Name: "d", Key: d.holder, Start: true}))
	case n < 8 && d.holder != "":
		d.apply(command.FromFinishTask(&command.FinishTask{Name: "d", Key: d.holder, Failed: !d.working || r.IntN(3) == 0}))
	case n == 8 && len(d.waiting) > 0:
		d.apply(command.FromRelease(&command.Release{Key: pick(r, d.waiting...)}))
	}
	if d.holder == "" && len(d.waiting) > 0 {
		d.broken = fmt.Errorf("the builds %s wait, and none runs", strings.Join(d.waiting, ", "))
	}
}

func (d *deployments) apply(c *command.Command) locktable.Outcome {
	outcomes, events := d.table.Apply(d.now, []*command.Command{c})
	for _, e := range events {
		key := e.Key.Reveal()
		d.waiting = slices.DeleteFunc(d.waiting, func(k string) bool { return k == key })
		switch e.Kind {
		case locktable.EventTaskQueued:
			d.waiting = append(d.waiting, key)
		case locktable.EventTaskClaimed:
			if d.holder, d.working = key, false; !d.builds[key].Reserve {
				d.start()
			}
		case locktable.EventTaskDone, locktable.EventTaskFailed, locktable.EventTaskLost, locktable.EventTaskTakenBack:
			d.holder = ""
		case locktable.EventTaskOutdated:
			d.outdated(key)
		}
	}
	return outcomes[0]
}

func (d *deployments) start() {
	d.starts++
	revision := d.builds[d.holder].Revision
	if revision < d.highest {
		d.broken = violation("T9", "revision %d started after %d", revision, d.highest)
	}
	d.working, d.highest = true, revision
}

func (d *deployments) outdated(key string) {
	d.dismissals++
	if revision := d.builds[key].Revision; revision >= d.highest {
		d.broken = violation("T9", "revision %d is outdated, but only %d has started", revision, d.highest)
	}
}
