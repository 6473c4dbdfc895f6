package locktable

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// stepsFlag is the number of entries that TestRandom checks. Set LOCKTABLE_SEED to vary them.
var stepsFlag = flag.Int("locktable.steps", 400_000, "how many entries TestRandom compares with the model")

// TestMain makes garbage collection less frequent, which saves a third of the tests' CPU time.
func TestMain(m *testing.M) {
	prereq.SeedRapid()
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400)
	}
	os.Exit(m.Run())
}

// world runs a table, the model and the history checker side by side.
type world struct {
	t       *Table
	m       *model
	checker *historyChecker // or nil
	g       *generator
	log     []logEntry
	steps   int
	snaps   []*runningSnapshot
	full    bool // keep the log and hash after every entry
	hash    [][32]byte
	first   uint32 // 1 if the run started at level 1
	late    bool   // a deadlock may exist that the table could not reject
}

// runningSnapshot is a snapshot that is taken in chunks while entries are applied.
type runningSnapshot struct {
	s    *Snapshot
	data []byte
	hash [32]byte
}

func newWorld(c chooser, full bool) *world {
	s := smallSettings()
	m := newModel(s)
	return &world{t: newTable(s), m: m, checker: newHistoryChecker(s), g: &generator{c: c, m: m, tasks: 20}, full: full}
}

// plain restricts a new world to level 1.
func (w *world) plain() {
	s := smallSettings()
	command.Current.Trim(s, 1)
	w.t, w.m, w.checker, w.first = New(s), newModel(s), newHistoryChecker(s), 1
	w.m.level, w.checker.level, w.g.m, w.g.plain = 1, 1, w.m, true
}

// raise moves from level 1 to the newest one. Deadlocks from level 1 may remain.
func (w *world) raise() error {
	w.g.plain, w.late = false, true
	return w.apply(w.g.now(), []*command.Command{command.FromRaise(&command.Raise{Version: command.Version})})
}

// step applies one random entry and compares the results.
func (w *world) step() error {
	now, cmds := w.g.now(), w.g.entry()
	if err := w.apply(now, cmds); err != nil {
		return fmt.Errorf("step %d: entry at %s of %v: %w", w.steps, secs(int64(now)), cmds, err)
	}
	return nil
}

func (w *world) apply(now Time, cmds []*command.Command) error {
	w.steps++
	outs, events := w.t.Apply(now, cmds)
	if slices.ContainsFunc(cmds, func(c *command.Command) bool { return c.GetPutLimit() != nil }) {
		w.late = true // a lower limit can cause a deadlock
	}
	// The checker goes first, because it can name the guarantee that a difference from the model breaks.
	if err := w.checkHistory(now, cmds, outs, events); err != nil {
		return err
	}
	mouts, mevents := w.m.Apply(now, cmds)
	if err := sameOutcomes(outs, mouts); err != nil {
		return err
	}
	if err := sameEvents(events, mevents); err != nil {
		return err
	}
	if err := cmp.Or(w.m.checkCycles(outs), w.m.checkQueues(), w.m.checkTrees()); err != nil {
		return err
	}
	polls := slices.ContainsFunc(cmds, func(c *command.Command) bool { return c.GetAcquire().GetPolledFor() > 0 })
	w.late = w.late || polls && w.checker == nil // a poller that passes a tree can cause a deadlock
	if (w.steps%4 == 0 || w.checker == nil) && w.m.level >= 2 && !w.late {
		if err := w.m.checkProgress(); err != nil {
			return err
		}
	}
	if err := w.t.CheckInvariants(); err != nil {
		return err
	}
	at, ok := w.t.NextDeadline()
	if mat, mok := w.m.NextDeadline(); at != mat && mok || ok != mok {
		return fmt.Errorf("next deadline %v %v, the model has %v %v", at, ok, mat, mok)
	}
	if w.full {
		w.log = append(w.log, logEntry{now, cmds})
		w.hash = append(w.hash, w.t.Hash())
	}
	return w.sometimes()
}

// checkHistory passes an entry to the history checker. Runs with subtree locks or schedules have none.
func (w *world) checkHistory(now Time, cmds []*command.Command, outs []Outcome, events []Event) error {
	if w.checker == nil {
		return nil
	}
	w.checker.late = w.late
	if err := w.checker.entry(now, cmds, outs, events); err != nil {
		return err
	}
	reads := func(c *command.Command) bool { return c.GetCalendar() != nil }
	if len(events) > 0 || w.steps%8 == 0 || slices.ContainsFunc(cmds, reads) {
		return w.checker.checkStoredHistory(w.t)
	}
	return nil
}

// locks returns the names of the locks whose views are compared.
func (w *world) locks() []string {
	if w.checker == nil {
		return treeLocks
	}
	return testLocks
}

// sometimes runs the checks that are too expensive for every step.
func (w *world) sometimes() error {
	if w.steps%8 == 0 {
		if err := w.sameViews(); err != nil {
			return err
		}
	}
	if len(w.snaps) > 0 {
		if w.steps%64 == 22 {
			w.beginSnapshot() // a second, overlapping snapshot
		}
		return w.snapshotChunks()
	}
	switch w.steps % 64 {
	case 0:
		n, err := snapshotRestore(w.t)
		if err != nil {
			return err
		}
		w.t = n
	case 20:
		w.beginSnapshot()
	}
	return nil
}

func (w *world) beginSnapshot() {
	hash := w.t.Hash()
	w.snaps = append(w.snaps, &runningSnapshot{s: w.t.Snapshot(), hash: hash})
}

// snapshotChunks takes the next record of each running snapshot.
func (w *world) snapshotChunks() (err error) {
	w.snaps = slices.DeleteFunc(w.snaps, func(r *runningSnapshot) bool {
		done, e := r.chunk()
		err = errors.Join(err, e)
		return done
	})
	return err
}

// chunk encodes the previously collected record, collects the next one, and reports whether the
// snapshot is complete. The result must be the state at its start.
func (r *runningSnapshot) chunk() (done bool, err error) {
	b, err := r.s.Encode()
	if err != nil {
		return true, err
	}
	r.data = append(r.data, b...)
	if err = r.s.Collect(1); err == nil {
		return false, nil
	}
	if !errors.Is(err, io.EOF) {
		return true, err
	}
	r.s.Close()
	n, err := Restore(bytes.NewReader(r.data))
	if err != nil {
		return true, fmt.Errorf("restore of a snapshot taken during commands: %w", err)
	}
	if n.Hash() != r.hash {
		return true, errors.New("a snapshot taken during commands does not show the state at its start")
	}
	return true, n.CheckInvariants()
}

func (w *world) sameViews() error {
	if a, b := w.t.Stats(), w.m.Stats(); a != b {
		return fmt.Errorf("stats %+v, the model has %+v", a, b)
	}
	for _, name := range w.locks() {
		if a, b := w.t.BlockedBy(name), w.m.blockerOfName(name); !reflect.DeepEqual(a, b) {
			return fmt.Errorf("%q is blocked by %+v, the model has %+v", name, a, b)
		}
		a, aok := w.t.Lock(name, 3)
		b, bok := w.m.Lock(name, 3)
		if aok != bok || !sameLock(a, b) {
			return fmt.Errorf("lock %+v %v, the model has %+v %v", a, aok, b, bok)
		}
	}
	if a, b := w.t.receipts.byID.Len(), len(w.m.receipts); a != b {
		return fmt.Errorf("%d receipts, the model has %d", a, b)
	}
	if err := cmp.Or(w.sameListing(), w.sameTasks()); err != nil {
		return err
	}
	if err := w.sameOperatorViews(); err != nil {
		return err
	}
	for _, id := range slices.Concat(testSessions, testKeys) {
		k, _ := ParseKey(id)
		a, aok := w.t.Session(k, 4)
		b, bok := w.m.Session(k, 4)
		if aok != bok || !reflect.DeepEqual(a, b) {
			return fmt.Errorf("session %+v %v, the model has %+v %v", a, aok, b, bok)
		}
	}
	return nil
}

// sameListing compares the listing of all locks, in name order and in pages of two.
func (w *world) sameListing() error {
	var all []string
	for after := ""; ; after = all[len(all)-1] {
		page := w.t.Locks("", after, 2, 1)
		for _, l := range page {
			all = append(all, l.Name)
		}
		if len(page) < 2 {
			break
		}
	}
	want := w.m.locks()
	for _, l := range w.m.limits {
		if !slices.Contains(want, l.lock) {
			want = append(want, l.lock)
		}
	}
	for _, b := range w.m.blocks {
		if !slices.Contains(want, b.lock) {
			want = append(want, b.lock)
		}
	}
	for _, r := range w.m.rates {
		if len(r.uses) > 0 && !slices.Contains(want, r.lock) {
			want = append(want, r.lock)
		}
	}
	slices.Sort(want)
	if !slices.Equal(all, want) {
		return fmt.Errorf("listing %q, the model has %q", all, want)
	}
	return nil
}

// sameLock compares the view of a lock with the model's, except for the fields that the model lacks.
func sameLock(got, want LockInfo) bool {
	got.Blocking, got.Election, got.ChargedTo = 0, false, ""
	if isUnused := got.NumHolders+got.NumWaiters == 0 && !got.Limited && got.Taken == 0; isUnused {
		got.Slots, got.Per = want.Slots, want.Per // its kind no longer matters
	}
	if len(got.Holders) == 0 {
		got.Holders = nil
	}
	if len(got.Waiters) == 0 {
		got.Waiters = nil
	}
	return reflect.DeepEqual(got, want)
}

func sameOutcomes(a, b []Outcome) error {
	if len(a) != len(b) {
		return fmt.Errorf("%d outcomes, the model has %d", len(a), len(b))
	}
	for i := range a {
		x, y := a[i], b[i]
		hx, hy := x.Holder, y.Holder
		if err := sameTask(x.Task, y.Task); err != nil {
			return fmt.Errorf("outcome %d %s%w", i, showOutcome(x), err)
		}
		if !reflect.DeepEqual(x.BlockedBy, y.BlockedBy) {
			return fmt.Errorf("outcome %d: blocked by %+v, the model has %+v", i, x.BlockedBy, y.BlockedBy)
		}
		x.BlockedBy, y.BlockedBy = nil, nil
		if !reflect.DeepEqual(x.Members, y.Members) {
			return fmt.Errorf("outcome %d: got members %+v, the model has %+v", i, x.Members, y.Members)
		}
		x.Task, y.Task, x.Members, y.Members = nil, nil, nil, nil
		if x.Detail != "" && x.Code != Invalid && x.Code != Broken { // TestRejectionsNameTheirCause checks these
			x.Detail, x.Names = "", ""
		}
		if (x.Detail == "") != (y.Detail == "") || x.Code == Broken && x.Detail != y.Detail || (hx == nil) != (hy == nil) || hx != nil && *hx != *hy {
			return fmt.Errorf("outcome %d %+v %+v\nthe model has %+v %+v", i, x, hx, y, hy)
		}
		if cx, cy := x.Cycle, y.Cycle; (cx == nil) != (cy == nil) || cx != nil && len(cx.Waits) != len(cy.Waits) {
			return fmt.Errorf("outcome %d %+v %+v\nthe model has %+v %+v", i, x, cx, y, cy)
		}
		if !sameAsk(x.Ask, y.Ask) {
			return fmt.Errorf("outcome %d %+v %+v\nthe model has %+v %+v", i, x, x.Ask, y, y.Ask)
		}
		x.Ask, y.Ask = nil, nil
		x.Holder, y.Holder, x.Detail, y.Detail = nil, nil, "", ""
		x.Cycle, y.Cycle = nil, nil
		if x != y {
			return fmt.Errorf("outcome %d %+v\nthe model has %+v", i, x, y)
		}
	}
	return nil
}

func sameEvents(a, b []Event) error {
	if len(a) != len(b) {
		return fmt.Errorf("events %s, the model has %s", showEvents(a), showEvents(b))
	}
	for i := range a {
		x, y := a[i], b[i]
		hx, hy := x.Holder, y.Holder
		if err := sameTask(x.Task, y.Task); err != nil {
			return fmt.Errorf("event %d %s%w", i, showEvent(x), err)
		}
		x.Task, y.Task = nil, nil
		x.Holder, y.Holder = nil, nil
		if reflect.DeepEqual(x.BlockedBy, y.BlockedBy) {
			x.BlockedBy, y.BlockedBy = nil, nil
		}
		if y.Reason == mEvicted && x.Reason != "" {
			x.Reason = mEvicted
		}
		if x != y || (hx == nil) != (hy == nil) || hx != nil && *hx != *hy {
			return fmt.Errorf("event %d %+v %+v\nthe model has %+v %+v", i, x, hx, y, hy)
		}
	}
	return nil
}

func showEvents(events []Event) string {
	s := "["
	for _, e := range events {
		s += showEvent(e)
	}
	return s + "]"
}

// replay checks determinism (S14): a fresh table that gets the whole log has the same hash after each entry.
func (w *world) replay() error {
	twin := newTable(smallSettings())
	if w.first == 1 {
		s := smallSettings()
		command.Current.Trim(s, 1)
		twin = New(s)
	}
	for i, e := range w.log {
		twin.Apply(e.now, e.cmds)
		if twin.Hash() != w.hash[i] {
			return fmt.Errorf("a replay differs after entry %d", i)
		}
	}
	return nil
}

// testSeed returns LOCKTABLE_SEED, or a fixed seed so that runs are repeatable.
func testSeed(tb testing.TB) int64 {
	tb.Helper()
	seed, err := strconv.ParseInt(cmp.Or(os.Getenv("LOCKTABLE_SEED"), "1"), 10, 64)
	if err != nil {
		tb.Fatal(err)
	}
	return seed
}

// TestRandom checks the table against the model and the history checker over many random entries.
func TestRandom(t *testing.T) {
	t.Parallel()
	steps, perRun := *stepsFlag, 1000
	if testing.Short() {
		steps = 10_000 // the tenth run is the first to raise the level
	}
	seed, start, done := testSeed(t), time.Now(), 0
	var seen historyChecker
	for run := 0; done < steps; run++ {
		w := newWorld(rand.New(rand.NewSource(seed+int64(run))), run%50 == 0)
		if run%8 == 1 {
			w.plain()
		}
		w.g.limits = run%4 == 2
		raiseAt := 0
		if run%16 == 9 {
			raiseAt = perRun / 2 // raise the level halfway through
		}
		for step := range perRun {
			if step == raiseAt && raiseAt > 0 {
				if err := w.raise(); err != nil {
					t.Fatalf("LOCKTABLE_SEED=%d: %v", seed+int64(run), err)
				}
			}
			if err := w.step(); err != nil {
				t.Fatalf("LOCKTABLE_SEED=%d: %v", seed+int64(run), err)
			}
		}
		if err := w.replay(); err != nil {
			t.Fatalf("LOCKTABLE_SEED=%d: %v", seed+int64(run), err)
		}
		if err := w.plainBytes(); err != nil {
			t.Fatalf("LOCKTABLE_SEED=%d: %v", seed+int64(run), err)
		}
		done += w.steps
		seen.add(w.checker)
	}
	t.Logf("%d checked steps in %.1f s: %d grants (%d reentrant), %d expiries, %d timeouts, %d cancellations, %d repeated grants, %d locks granted with a set (%d after a wait), %d of a pool after a wait, %d deadlocks",
		done, time.Since(start).Seconds(), seen.grants, seen.reentrant, seen.expired, seen.timedOut, seen.cancelled, seen.duplicates,
		seen.setGrants, seen.setWaits, seen.poolWaits, seen.deadlocks)
	t.Logf("%d leases broken, %d handed over, %d asks, %d history records checked, %d clock readings", seen.broken, seen.handedOver,
		seen.asked, seen.checkedRecords, seen.readings)
	t.Logf("%d leases and task claims stopped; %d leases were then released, and %d expired",
		seen.stopped, seen.releasedWhileStopping, seen.expiredWhileStopping)
	t.Logf("tasks: %d claims, %d finished, %d lost (%d unknown then), %d waits ended",
		seen.claimed, seen.finished, seen.lost, seen.unknown, seen.waitsEnded)
	for _, n := range []int{
		seen.grants, seen.reentrant, seen.expired, seen.timedOut, seen.cancelled, seen.duplicates, seen.setGrants, seen.setWaits,
		2 * seen.deadlocks, seen.broken, seen.handedOver, seen.asked, seen.checkedRecords, seen.readings, seen.claimed, seen.waitsEnded,
		seen.finished, seen.lost, seen.unknown, 2 * seen.poolWaits, seen.checkedRenewals, seen.checkedProgress,
		seen.stopped, seen.releasedWhileStopping, seen.expiredWhileStopping,
	} {
		if n < done/1000 {
			t.Errorf("low coverage: a counter reached only %d in %d steps", n, done)
		}
	}
}

// TestRandomRevisions is like TestRandom with mostly task commands, so that waiters become
// outdated.
func TestRandomRevisions(t *testing.T) {
	t.Parallel()
	runs, outdated := 60, 0
	if testing.Short() {
		runs = 4
	}
	for seed := testSeed(t); seed < testSeed(t)+int64(runs); seed++ {
		w := newWorld(rand.New(rand.NewSource(seed)), false)
		w.g.tasks = 80
		for range 1000 {
			if err := w.step(); err != nil {
				t.Fatalf("LOCKTABLE_SEED=%d: %v", seed, err)
			}
		}
		outdated += w.checker.outdated
	}
	if outdated < runs/2 {
		t.Errorf("only %d waiters became outdated", outdated)
	}
}

func (hc *historyChecker) add(o *historyChecker) {
	hc.grants += o.grants
	hc.reentrant += o.reentrant
	hc.expired += o.expired
	hc.timedOut += o.timedOut
	hc.cancelled += o.cancelled
	hc.duplicates += o.duplicates
	hc.setGrants += o.setGrants
	hc.setWaits += o.setWaits
	hc.deadlocks += o.deadlocks
	hc.poolWaits += o.poolWaits
	hc.broken += o.broken
	hc.handedOver += o.handedOver
	hc.asked += o.asked
	hc.checkedRecords += o.checkedRecords
	hc.readings += o.readings
	hc.checkedRenewals += o.checkedRenewals
	hc.checkedProgress += o.checkedProgress
	hc.claimed += o.claimed
	hc.waitsEnded += o.waitsEnded
	hc.finished += o.finished
	hc.lost += o.lost
	hc.unknown += o.unknown
	hc.stopped += o.stopped
	hc.releasedWhileStopping += o.releasedWhileStopping
	hc.expiredWhileStopping += o.expiredWhileStopping
}

// rapidChooser draws from rapid, which shrinks a failure to a small one.
type rapidChooser struct{ t *rapid.T }

func (c rapidChooser) Intn(n int) int { return rapid.IntRange(0, n-1).Draw(c.t, "n") }

// TestRapid runs the random test under rapid, which shrinks failures.
func TestRapid(t *testing.T) { rapid.Check(t, rapidRun) }

func rapidRun(t *rapid.T) {
	w := newWorld(rapidChooser{t}, true)
	t.Repeat(map[string]func(*rapid.T){
		"entry": func(t *rapid.T) {
			w.g.c = rapidChooser{t}
			if err := w.step(); err != nil {
				t.Fatal(err)
			}
		},
		"restore": func(t *rapid.T) {
			if len(w.snaps) > 0 {
				t.Skip("a snapshot is being taken")
			}
			n, err := snapshotRestore(w.t)
			if err != nil {
				t.Fatal(err)
			}
			w.t = n
		},
	})
	if err := w.replay(); err != nil {
		t.Fatal(err)
	}
}
