package storage

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
)

var (
	firstSeed = flag.Uint64("storage.seed", 1, "first seed of TestPowerLossInRandomWorkloads")
	seedCount = flag.Uint64("storage.seeds", 1, "number of seeds of TestPowerLossInRandomWorkloads")
)

// scripts take every path through the log and the snapshots. Each is short, because each of its
// syncs and renames costs several starts.
var scripts = map[string]struct{ setup, interrupted []change }{
	"first start": {nil, []change{start, appendSome}},
	"joining":     {[]change{start}, []change{joinCluster, appendSome}},
	"append":      {[]change{start}, []change{appendSome, vote, appendSome, appendHuge}},
	"rotation":    {[]change{start, appendSome}, []change{fillSegment, appendSome}},
	"truncation":  {[]change{start, fillSegment, appendSome, appendSome}, []change{truncateLast, appendSome, truncateAtBoundary, appendSome}},
	"compaction":  {[]change{start, fillSegment, appendSome, appendSome, appendSome}, []change{takeSnapshot, compact, refillReserve}},
	"catching up": {[]change{start, installSnapshot, installSnapshot, appendSome}, []change{installSnapshot, appendSome}},
	"restart":     {[]change{start, appendSome}, []change{restart, appendSome}},
}

// A power loss at any sync or rename loses nothing that was acknowledged, and keeps the interrupted
// change entirely or not at all (S7).
func TestPowerLoss(t *testing.T) {
	forEachScript(t, func(t *testing.T, setup, interrupted []change) {
		crashEverywhere(t, 1, setup, interrupted, (*crash).powerLoss)
	})
}

// A killed process leaves data in the page cache. Whatever the next start finds there survives a
// later power loss.
func TestPowerLossAfterKill(t *testing.T) {
	forEachScript(t, func(t *testing.T, setup, interrupted []change) {
		crashEverywhere(t, 1, setup, interrupted, (*crash).kill)
	})
}

// A first start that is killed leaves directories that are not durable. The next start must sync
// them before its format file declares them complete.
func TestDirectoriesOfKilledFirstStartAreSynced(t *testing.T) {
	d := newFakeDisk(t)
	dir := layout(d.dir)
	for _, path := range []string{dir.log(), dir.reserve(), dir.snapshots()} {
		must(t, os.Mkdir(path, dirMode))
	}
	var durable []string
	d.before = func(call string) error {
		if call == "rename format"+tmpSuffix {
			durable = slices.Sorted(maps.Keys(d.root.synced.entries))
		}
		return nil
	}
	_, err := dir.initialize(newQuietGuard(d), "node")
	must(t, err)
	if want := []string{"log", "reserve", "snapshots"}; !slices.Equal(durable, want) {
		t.Errorf("%v were durable before the format file, want %v", durable, want)
	}
}

func TestNewParentsOfDataDirectorySurvivePowerLoss(t *testing.T) {
	d := newFakeDisk(t)
	w := newWorkload(t, 1, d.dir+"/a/b/data/", d)
	w.run(start, appendSome)
	w.abandon()
	d = d.afterPowerLoss(nothing)
	w.o.Dir, w.o.fs = d.dir+"/a/b/data", d
	w.run(start)
	defer w.abandon()
	must(t, w.acknowledged.compare(w.s))
}

// An operator may have created the directory, or a first start that was then killed.
func TestExistingEmptyDataDirectorySurvivesPowerLoss(t *testing.T) {
	d := newFakeDisk(t)
	must(t, os.Mkdir(d.dir+"/data", dirMode))
	w := newWorkload(t, 1, d.dir+"/data", d)
	w.run(start, appendSome)
	w.abandon()

	d = d.afterPowerLoss(nothing)
	w.o.Dir, w.o.fs = d.dir+"/data", d
	w.run(start)
	defer w.abandon()
	must(t, w.acknowledged.compare(w.s))
}

// The only valid slot of the meta file is durable before the other one is overwritten.
func TestMetaRepairSyncsValidSlotFirst(t *testing.T) {
	for _, bad := range []int{0, metaSlot} {
		d := newFakeDisk(t)
		g, path := newQuietGuard(d), filepath.Join(d.dir, "meta")
		must(t, createMeta(g, path, "node"))
		flip(t, path, bad, 0)
		var differed []bool
		d.before = func(string) error {
			_, differ, err := readMeta(path, "node")
			differed = append(differed, differ)
			return err
		}
		m, _, err := openMeta(path, "node", g)
		must(t, err)
		must(t, m.Close())
		if !slices.Equal(differed, []bool{true, false}) {
			t.Errorf("slot at %d: the slots differed at each sync: %v, want only at the first of two", bad, differed)
		}
	}
}

// A batch that extends its file must not be written before the new size is durable. A power loss
// could otherwise keep its first frame but not the size, and the frame would end outside the file.
func TestFileIsExtendedBeforeBatchIsWritten(t *testing.T) {
	d := newFakeDisk(t)
	w := newWorkload(t, 1, d.dir, d)
	w.run(start, appendSome)
	defer w.abandon()
	file, end := d.stateOf(segments(t, d.dir)[0]), w.s.wal.segments.tail().end
	d.before = func(string) error {
		d.loadAll(d.dir)
		if _, written := file.cached.sectors[end/sectorSize+1]; written && file.cached.size != file.synced.size {
			t.Errorf("the batch is written, but only %d of the file's %d bytes are durable", file.synced.size, file.cached.size)
		}
		return nil
	}
	w.run(appendHuge)
}

// A failed sync leaves data in the page cache that no later sync writes. Whatever the next start
// finds there survives a later power loss.
func TestPowerLossAfterFailedSync(t *testing.T) { synctest.Test(t, testPowerLossAfterFailedSync) }

func testPowerLossAfterFailedSync(t *testing.T) {
	for _, fails := range []change{appendSome, vote, fillSegment} {
		for n := 1; ; n++ {
			d := newFakeDisk(t)
			w := newWorkload(t, 1, d.dir, d)
			w.o.Fatal = func(error) {}
			w.run(start, appendSome)
			history, calls := "", 0
			d.before = func(call string) error {
				if calls++; calls != n {
					return nil
				}
				history = "failed " + call
				return syscall.EIO
			}
			err := fails(w)
			d.before = nil
			_ = w.s.Close()
			if calls < n {
				break
			}
			if !errors.Is(err, syscall.EIO) {
				t.Fatalf("%s: got %v, want EIO", history, err)
			}
			w.crashAt(history).kill()
			d.discard()
		}
	}
}

func TestPowerLossInRandomWorkloads(t *testing.T) {
	if testing.Short() {
		t.Skip("TestPowerLoss and TestPowerLossAfterKill take the same paths")
	}
	for i := range *seedCount {
		seed := *firstSeed + i
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			changes := randomChanges(seed, 22)
			crashEverywhere(t, seed, changes[:16], changes[16:], (*crash).any)
		})
	}
}

func forEachScript(t *testing.T, test func(t *testing.T, setup, interrupted []change)) {
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, script.setup, script.interrupted)
		})
	}
}

func (w *workload) run(changes ...change) {
	w.t.Helper()
	for _, change := range changes {
		must(w.t, change(w))
	}
}

// crashEverywhere runs setup and then interrupted. It calls try before each sync and rename of
// interrupted, and after each of its changes. Under -short, it takes only every fifth of those points.
func crashEverywhere(t *testing.T, seed uint64, setup, interrupted []change, try func(*crash)) {
	points := 0
	trySome := func(c *crash) {
		if points++; !testing.Short() || points%5 == 2 {
			try(c)
		}
	}
	// The meta file contains times, so only a fake clock lets a seed repeat the same torn writes.
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t)
		w := newWorkload(t, seed, d.dir, d)
		w.run(setup...)
		w.runWithCrashes(d, interrupted, trySome)
		mustClose(t, w.s)
	})
}

func (w *workload) runWithCrashes(d *fakeDisk, changes []change, try func(*crash)) {
	calls := 0
	d.before = func(call string) error {
		calls++
		try(w.crashAt(fmt.Sprintf("call %d, %s", calls, call)))
		return nil
	}
	for i, change := range changes {
		w.run(change)
		must(w.t, w.acknowledged.compare(w.s))
		try(w.crashAt(fmt.Sprintf("after change %d", i+1)))
	}
	d.before = nil
}

// A crash is a moment at which a process may die. Its methods try that on copies of the disk.
type crash struct {
	t                      testing.TB
	r                      *rand.Rand
	disk                   *fakeDisk
	acknowledged, intended model  // the states that the next start may find
	history                string // what led here, for error messages
	second                 bool   // it follows the recovery from another crash
}

// crashAt returns a crash at the present moment of w, which must run on a fakeDisk.
func (w *workload) crashAt(history string) *crash {
	return &crash{t: w.t, r: w.chance, disk: w.o.fs.(*fakeDisk), acknowledged: w.acknowledged, intended: w.intended, history: history}
}

func (c *crash) coin() bool { return c.r.IntN(2) == 0 }

func (c *crash) powerLoss() {
	c.recover("power loss", c.disk.afterPowerLoss(nothing))
	c.tornPowerLoss()
}

func (c *crash) tornPowerLoss() {
	c.recover("power loss with some writes kept", c.disk.afterPowerLoss(c.coin))
}

const killed = "kill"

func (c *crash) kill() { c.recover(killed, c.disk.afterKill()) }

func (c *crash) any() {
	if c.coin() {
		c.kill()
	} else {
		c.tornPowerLoss()
	}
}

// recover starts a Store on d, and checks that it has one of the two states and accepts writes. After a
// first crash, the power may fail during that start and those writes. After a kill, it also fails
// right after the start.
func (c *crash) recover(event string, d *fakeDisk) {
	defer d.discard()
	w, history := newWorkload(c.t, c.r.Uint64(), d.dir, d), c.history+": "+event
	w.acknowledged, w.intended = c.acknowledged, c.intended
	again := func(when string) *crash {
		next := w.crashAt(history + "; " + when)
		next.second = true
		return next
	}
	check := func(err error) {
		if err != nil {
			c.t.Fatalf("%s: %v", history, err)
		}
	}
	if !c.second {
		d.before = func(call string) error {
			if c.r.IntN(secondCrashEvery()) == 0 {
				again(call).tornPowerLoss()
			}
			return nil
		}
	}
	check(start(w))
	defer w.abandon()
	if w.intended.compare(w.s) == nil {
		w.acknowledged = w.intended
	} else {
		check(w.acknowledged.compare(w.s))
		w.intended = w.acknowledged
	}
	if c.second {
		return
	}
	if event == killed {
		again("after the start").recover("power loss", d.afterPowerLoss(nothing))
	}
	check(appendSome(w))
	check(vote(w))
	check(w.acknowledged.compare(w.s))
}

// secondCrashEvery returns the mean number of syncs and renames per second crash.
func secondCrashEvery() int {
	if testing.Short() {
		return 30
	}
	return 5
}

// abandon closes the Store's files without a clean shutdown.
func (w *workload) abandon() {
	must(w.t, errors.Join(w.s.wal.Close(), w.s.meta.Close(), w.s.lock.Close()))
}

// A value that a start has found in the meta file survives, however often the updates and the
// starts in between are interrupted.
func TestMetaFileSurvivesRepeatedCrashes(t *testing.T) {
	key, r := []byte("key"), rand.New(rand.NewPCG(1, 1))
	// A value spans several sectors, so that a slot can be torn.
	value := func(n byte) []byte { return bytes.Repeat([]byte{n}, 2*sectorSize) }
	// increment opens the meta file, which has the value n or its successor, and sets the next value.
	var increment func(d *fakeDisk, n byte, crashes int)
	increment = func(d *fakeDisk, n byte, crashes int) {
		defer d.discard()
		d.before = func(string) error {
			if crashes > 0 {
				increment(d.afterPowerLoss(func() bool { return r.IntN(2) == 0 }), n, crashes-1)
				increment(d.afterKill(), n, crashes-1)
			}
			return nil
		}
		m, _, err := openMeta(filepath.Join(d.dir, "meta"), "node", newQuietGuard(d))
		must(t, err)
		got, _ := m.Get(key)
		if got[0] != n && got[0] != n+1 {
			t.Fatalf("the value is %d, want %d or %d", got[0], n, n+1)
		}
		n = got[0]
		must(t, errors.Join(m.Set(key, value(n+1)), m.Close()))
	}
	d := newFakeDisk(t)
	g, path := newQuietGuard(d), filepath.Join(d.dir, "meta")
	must(t, errors.Join(createMeta(g, path, "node"), syncDir(g, d.dir)))
	m, _, err := openMeta(path, "node", g)
	must(t, err)
	must(t, errors.Join(m.Set(key, value(1)), m.Close()))
	increment(d, 1, 2)
}
