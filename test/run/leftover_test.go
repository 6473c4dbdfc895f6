//go:build linux

package run

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// This file starts a process in each way that scripts do, and ends the job in each way that jobs end.
// Each cell of the table says what has become of the process when the lock is free. The process
// survives every signal but SIGKILL, and works until the test lets it finish.

// fate is a cell of the table.
type fate string

const (
	done    fate = "done"    // the step has finished before its script
	waits   fate = "waits"   // the process survives, and the lock is held until it exits
	killed  fate = "killed"  // the process is killed before the lock is free
	left    fate = "left"    // the daemon survives, and the lock is released
	overlap fate = "OVERLAP" // the step survives, and the lock is released
	race    fate = "RACE"    // waits or OVERLAP, depending on which of two processes is reaped first
)

// The rows are launchers, and the columns are endings. At SIGINT, a shell waits for its foreground step.
const (
	fatesByDefault = `
	             exit-0 exit-1 SIGTERM SIGINT  SIGHUP  SIGQUIT Ctrl-C  script-killed wrapped-killed run-killed lease-lost max-runtime
	plain        done   done   waits   waits   waits   waits   waits   waits         waits          killed     killed     killed
	timeout      done   done   waits   waits   waits   waits   waits   waits         waits          killed     killed     killed
	su           done   done   waits   waits   waits   waits   waits   waits         waits          killed     killed     killed
	bash-m       done   done   waits   waits   waits   waits   waits   waits         waits          killed     killed     killed
	setsid-w     done   done   waits   waits   waits   waits   waits   waits         waits          killed     killed     killed
	setsid&      waits  waits  waits   waits   waits   waits   waits   waits         waits          killed     killed     killed
	double-fork  waits  waits  waits   waits   waits   waits   waits   waits         waits          killed     killed     killed
	set-m&       waits  waits  waits   waits   waits   waits   waits   waits         waits          killed     killed     killed`

	fatesWithTheGuidesLine = `
	             exit-0 exit-1 SIGTERM SIGINT  SIGHUP  SIGQUIT Ctrl-C  script-killed wrapped-killed run-killed lease-lost max-runtime
	plain        done   done   waits   waits   waits   waits   waits   waits         waits          killed     killed     killed
	timeout      done   done   waits   waits   waits   waits   waits   waits         OVERLAP        killed     killed     killed
	su           done   done   waits   waits   waits   waits   RACE    waits         waits          killed     killed     killed
	bash-m       done   done   waits   waits   waits   waits   waits   waits         waits          killed     killed     killed
	setsid-w     done   done   OVERLAP waits   OVERLAP OVERLAP waits   OVERLAP       OVERLAP        killed     killed     killed
	setsid&      left   left   left    left    left    left    left    left          left           killed     killed     killed
	double-fork  left   left   left    left    left    left    left    left          left           killed     killed     killed
	set-m&       left   left   waits   waits   waits   waits   waits   waits         left           killed     killed     killed`
)

// launcher is a line of a script that starts the worker, whose command is in $WORKER.
type launcher struct {
	line     string
	isDaemon bool // the script goes on without waiting for it
}

// A final ":" keeps a shell from replacing itself with the worker. su starts a session only for another
// user than root.
var launchers = map[string]launcher{
	"plain":       {line: `$WORKER`},
	"timeout":     {line: `timeout 1h $WORKER`},
	"su":          {line: `su nobody -s /bin/sh -c '$WORKER; :'`},
	"bash-m":      {line: `bash -c 'set -m; $WORKER; :'`},
	"setsid-w":    {line: `setsid -w $WORKER`},
	"setsid&":     {line: `setsid $WORKER &`, isDaemon: true},
	"double-fork": {line: `setsid -w sh -c '$WORKER &'`, isDaemon: true},
	"set-m&":      {line: `bash -c 'set -m; $WORKER &'`, isDaemon: true},
}

// ending is a way for a job to end.
type ending struct {
	end  func(*trial)
	code int // of run
	// wrapped runs the script under a wrapper that exits with 1 if the script fails.
	wrapped bool
	// expires gives the lease a short TTL. Otherwise it lasts an hour, so only a release frees the lock.
	expires  bool
	timesOut bool
}

// anyCode stands for the exit code of a run that is killed.
const anyCode = -1

var endings = map[string]ending{
	"exit-0":  exitWith(0),
	"exit-1":  exitWith(1),
	"SIGTERM": signalRun(syscall.SIGTERM),
	"SIGINT":  signalRun(syscall.SIGINT),
	"SIGHUP":  signalRun(syscall.SIGHUP),
	"SIGQUIT": signalRun(syscall.SIGQUIT),
	// A terminal signals the command's process group, and not run.
	"Ctrl-C":         {end: func(r *trial) { r.kill(-r.pid("script"), syscall.SIGINT) }, code: 128 + int(syscall.SIGINT)},
	"script-killed":  {end: (*trial).killScript, code: 128 + int(syscall.SIGKILL)},
	"wrapped-killed": {end: (*trial).killScript, code: 1, wrapped: true},
	"run-killed":     {end: func(r *trial) { r.kill(r.pid("run"), syscall.SIGKILL) }, code: anyCode, expires: true},
	"lease-lost":     {end: func(r *trial) { r.proxy.cut.Store(true) }, code: exitcode.RunLost, expires: true},
	"max-runtime":    {end: func(*trial) {}, code: exitcode.RunTimedOut, timesOut: true},
}

func exitWith(code int) ending {
	return ending{code: code, end: func(r *trial) {
		if !r.isDaemon {
			r.worker.finish()
		}
		if _, err := fmt.Fprintln(r.exitCode, code); err != nil {
			r.Fatal(err)
		}
	}}
}

func signalRun(sig syscall.Signal) ending {
	return ending{code: 128 + int(sig), end: func(r *trial) { r.kill(r.pid("run"), sig) }}
}

// cell is one combination of a table.
type cell struct {
	row, column string
	launcher
	ending
	fate         fate
	isGuidesLine bool
}

func parseFates(table string, isGuidesLine bool) (cells []cell) {
	lines := strings.Split(strings.TrimSpace(table), "\n")
	for _, line := range lines[1:] {
		fields := strings.Fields(line)
		for i, column := range strings.Fields(lines[0]) {
			cells = append(cells, cell{fields[0], column, launchers[fields[0]], endings[column], fate(fields[i+1]), isGuidesLine})
		}
	}
	return cells
}

func allCells() []cell {
	return slices.Concat(parseFates(fatesByDefault, false), parseFates(fatesWithTheGuidesLine, true))
}

func (c *cell) name() string {
	if c.isGuidesLine {
		return "guide/" + c.row + "/" + c.column
	}
	return "defaults/" + c.row + "/" + c.column
}

// Most cells only wait, so many run at once. Few start at once, which keeps the load low enough for
// the short leases.
const (
	maxRunningCells  = 60
	maxStartingCells = 3
)

// The test is not parallel, because its hundreds of processes would delay tests with tight deadlines.
func TestFateOfEachProcessAtEachEnding(t *testing.T) {
	for _, tool := range []string{"dash", "setsid", "timeout"} {
		prereq.Tool(t, tool)
	}
	catchIgnoredSignals()
	_, address := serve(t, "127.0.0.1:0")
	running, starting := make(chan struct{}, maxRunningCells), make(chan struct{}, maxStartingCells)
	var all sync.WaitGroup
	for _, c := range allCells() {
		running <- struct{}{}
		all.Go(func() {
			defer func() { <-running }()
			t.Run(c.name(), func(t *testing.T) { // not with t.Parallel, whose limit is for busy tests
				if c.row == "su" && os.Geteuid() != 0 {
					t.Skip("only root can use su without a password")
				}
				stall.Repeat(t, ttl, func(limit time.Duration) error {
					r, err := c.start(t, address, limit, starting)
					if err != nil {
						return err
					}
					return r.check()
				})
			})
		})
	}
	all.Wait()
}

func TestReferenceNamesTheStepsThatOverlap(t *testing.T) {
	reference, err := os.ReadFile("../../docs/reference/run.md")
	list := regexp.MustCompile(`can work on after the lock is released.*\n\n((?:- .*\n)+)`).FindSubmatch(reference)
	if list == nil {
		t.Fatalf("the reference has no list of the steps that overlap: %v", err)
	}
	// The items of the list, in order.
	items := []struct{ phrase, cells string }{
		{"`setsid -w`", "^guide/setsid-w/"},
		{"a wrapper that exits with 1", "^guide/.*/wrapped-killed$"},
		{"Ctrl-C", "^guide/su/Ctrl-C$"},
	}
	lines := strings.Split(strings.TrimSpace(string(list[1])), "\n")
	if len(lines) != len(items) {
		t.Fatalf("the reference names %d kinds of steps, want %d", len(lines), len(items))
	}
	overlaps := slices.DeleteFunc(allCells(), func(c cell) bool { return c.isDaemon || c.fate == done || c.fate == waits || c.fate == killed })
	for i, item := range items {
		before, names := len(overlaps), regexp.MustCompile(item.cells)
		overlaps = slices.DeleteFunc(overlaps, func(c cell) bool { return names.MatchString(c.name()) })
		if !strings.Contains(lines[i], item.phrase) || len(overlaps) == before {
			t.Errorf("%q does not name %s, or no such cell overlaps", lines[i], item.phrase)
		}
	}
	for _, c := range overlaps {
		t.Errorf("the reference does not say that %s overlaps", c.name())
	}
}

// trial is the job of a cell, and a second client that waits for its lock.
type trial struct {
	*testing.T
	*cell
	limit    time.Duration // the TTL or the time limit, if the ending needs a short one
	watch    stall.Stopwatch
	dir      string
	proxy    *blackHole
	worker   *worker
	exitCode *os.File // a FIFO from which the script reads its exit code
	run      *process
	granted  <-chan time.Duration
}

// trials counts the jobs, each of which needs its own lock and task.
var trials atomic.Int32

// start returns once the worker is working, and the second client wants the lock. On a busy machine, a
// short time limit or TTL can end the job before that, which is an error.
func (c *cell) start(t *testing.T, address string, limit time.Duration, starting chan struct{}) (*trial, error) {
	starting <- struct{}{}
	defer func() { <-starting }()
	r := &trial{T: t, cell: c, limit: limit, watch: stall.Start(), dir: t.TempDir(), proxy: newBlackHole(t, address), worker: newWorker(t)}
	lock := fmt.Sprint("job-", trials.Add(1))
	r.writeScript()
	r.startRun(lock)
	harness.Eventually(t, "the worker has started", func() bool { return r.run.IsGone() || r.isReady() })
	if r.run.IsGone() {
		return nil, r.run.endedEarly()
	}
	r.granted = contender(t, address, lock)
	return r, nil
}

func (r *trial) isReady() bool {
	return r.worker.hasStarted() && (!r.isDaemon || r.pid("detached") != 0)
}

// writeScript writes the job for dash, because shells differ in how they react to signals. The worker's
// binary is passed as a descriptor, because other users cannot enter its directory.
func (r *trial) writeScript() {
	fifo := filepath.Join(r.dir, "exit-code")
	err := syscall.Mkfifo(fifo, 0o600)
	if err == nil {
		r.exitCode, err = os.OpenFile(fifo, os.O_RDWR, 0)
	}
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { _ = r.exitCode.Close() })
	script := fmt.Sprintf(`exec >/dev/null 2>&1 9<"$TEST_BINARY"
		export WORKER="/proc/self/fd/9 %s %s"
		ulimit -c 0; echo $$ >script
		%s
		echo $$ >detached; read code <exit-code; exit $code`, workerArgument, r.worker.address, r.line)
	if err := os.WriteFile(filepath.Join(r.dir, "job"), []byte(script), 0o600); err != nil {
		r.Fatal(err)
	}
}

// startRun starts run as cron does, without a terminal.
func (r *trial) startRun(lock string) {
	job := &cronJob{T: r.T, line: "run nightly --"}
	if r.isGuidesLine {
		job.line = guideLine(r.T)
		job.dueAgo(5 * time.Minute)
	}
	flags, command := " --grace=500ms --ttl=1h", " -- dash job"
	switch {
	case r.expires:
		flags = " " + expiring(r.limit)
	case r.timesOut:
		flags += fmt.Sprint(" --max-runtime=", r.limit)
	case r.wrapped:
		command = ` -- dash -c 'dash job || exit 1'`
	}
	line := strings.Replace(strings.TrimSuffix(job.line, " --"), "nightly", lock, 1) + flags + command
	r.run = start(r.T, []string{"setsid", "-w", "sh", "-c", `cd "$0" && echo $$ >run && exec "$1" ` + line, r.dir},
		[]string{"DOUBLEDUTCH_SERVER=http://" + r.proxy.address, fmt.Sprintf("TEST_BINARY=/proc/%d/exe", os.Getpid())})
	r.Cleanup(func() { // first, so that run exits
		r.worker.finish()
		_, _ = fmt.Fprintln(r.exitCode, 0)
	})
}

// pid returns the process ID in a file of the job, or 0 if it has not been written.
func (r *trial) pid(file string) int {
	text, _ := os.ReadFile(filepath.Join(r.dir, file))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return pid
}

func (r *trial) kill(pid int, sig syscall.Signal) {
	if pid == 0 {
		r.Fatal("the process has not started")
	}
	if err := syscall.Kill(pid, sig); err != nil {
		r.Fatal(err)
	}
}

func (r *trial) killScript() { r.kill(r.pid("script"), syscall.SIGKILL) }

// check ends the job, and compares what happens with the cell. It returns an error if a stall has
// spoiled the trial.
func (r *trial) check() error {
	r.end(r)
	switch r.fate {
	case done:
		r.awaitGrant()
	case waits:
		r.wantHeld()
		r.wantWorking()
		r.worker.finish()
		r.awaitGrant()
	case killed:
		at := r.awaitGrant()
		if alive, _ := r.worker.probe(); alive {
			if err := spoiledOverlap(r.watch, r.limit, at); err != nil && r.expires {
				return err
			}
			r.Fatal("the worker works on beside the next holder")
		}
	case left, overlap:
		r.awaitGrant()
		r.wantWorking()
	case race:
		harness.Eventually(r.T, "run warns or releases the lock", func() bool { return len(r.granted) > 0 || r.hasWarned() })
		r.wantWorking()
		r.worker.finish()
		r.awaitGrant()
	default:
		r.Fatalf("unknown fate %q", r.fate)
	}
	if got := r.run.code(); got != r.code && r.code != anyCode {
		r.Errorf("run exited with %d, want %d", got, r.code)
	}
	return nil
}

// awaitGrant returns the time at which the second client has acquired the lock.
func (r *trial) awaitGrant() (at time.Duration) {
	select {
	case at = <-r.granted:
	case <-time.After(2 * hangTimeout):
		r.Fatal("the second client does not get the lock")
	}
	return at
}

func (r *trial) hasWarned() bool {
	return strings.Contains(r.run.stderr.String(), "waiting for its leftover processes")
}

// wantHeld requires that the lock is still held when run warns of leftover processes, seconds after
// the command has exited.
func (r *trial) wantHeld() {
	hasWarned := r.hasWarned
	// There is no warning after what --leftover=leave takes for an ordinary exit, or while the script waits.
	if r.isGuidesLine && r.wrapped || r.code == 128+int(syscall.SIGINT) && !r.isDaemon {
		quietUntil := time.Now().Add(2 * time.Second)
		hasWarned = func() bool { return time.Now().After(quietUntil) }
	}
	harness.Eventually(r.T, "run warns of the worker", func() bool { return len(r.granted) > 0 || hasWarned() })
	if len(r.granted) > 0 {
		r.Fatal("the lock was released before the worker had finished")
	}
}

// wantWorking requires that the worker is alive. Only in the command's process group may it have
// received a signal.
func (r *trial) wantWorking() {
	if alive, signals := r.worker.probe(); !alive || signals > 0 && r.row != "plain" {
		r.Fatalf("the worker is alive: %v; it has received %d signals", alive, signals)
	}
}
