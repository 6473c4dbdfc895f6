//go:build linux && torture

package torture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

const (
	commandLocks   = 3
	runsOfEachLock = 2
	// With these flags, a command's deadline precedes the expiry of its lease by an eighth of the
	// TTL, plus the client's safety margin, plus 1 %. That leaves a busy machine killMargin to
	// kill it.
	commandFlags = "--ttl=8s --grace=500ms --timeout=10s --leftover=kill"
	killMargin   = 1400 * time.Millisecond
	// exitTimeout is so generous that only a hang exceeds it.
	exitTimeout = 60 * time.Second
)

// commands is a workload that executes `doubledutch run` in a loop, in a separate network namespace
// if possible. It is exposed to all faults of the cluster, and its own processes are also paused
// and killed. A Go client, the rival, competes for the same locks and records exactly when it holds
// them.
type commands struct {
	*testRun
	dir         string // where the commands write their heartbeats
	log         *os.File
	rival       *client.Client
	locks       []*commandLock
	rand        *lockedRand
	group       sync.WaitGroup
	partitioned sync.Mutex // held while the commands' namespace is partitioned
	ctx         context.Context
	end         context.CancelFunc
	ending      sync.Once
	watch       stall.Stopwatch

	mu        sync.Mutex // guards the fields below
	count     int        // runs started
	codes     map[int]int
	intervals []interval // when the rival held a lock
	wrong     []string
	deck      []*commandFault
	tally     map[string]*tally
}

// commandLock is a lock and the runs that compete for it.
type commandLock struct {
	name string
	mu   sync.Mutex // guards runs; held while a run is being started
	runs []*commandRun
}

// commandRun is one `doubledutch run` process, called the wrapper.
type commandRun struct {
	*harness.Process
	id         string
	mu         sync.Mutex   // guards allowed
	allowed    map[int]bool // acceptable exit codes
	noGuardian sync.Mutex   // held after the guardian was killed, when only the wrapper can clean up
}

// startCommands starts the workload against the cluster of r.
func startCommands(r *testRun) *commands {
	c := &commands{
		testRun: r, dir: filepath.Join(r.dir, "heartbeats"), rand: &lockedRand{r: rand.New(rand.NewPCG(r.seed, 1<<40))},
		codes: map[int]int{}, tally: map[string]*tally{}, watch: stall.Start(),
	}
	err := os.Mkdir(c.dir, 0o700)
	if err == nil {
		c.log, err = os.Create(filepath.Join(r.dir, "commands.log"))
	}
	if err == nil {
		c.rival, err = client.New(r.urls(), client.WithOwner("rival"))
	}
	if err != nil {
		r.t.Fatal(err)
	}
	c.ctx, c.end = context.WithCancel(context.Background())
	r.t.Cleanup(c.stop)
	for i := range commandLocks {
		l := &commandLock{name: fmt.Sprintf("command-%d", i+1)}
		c.locks = append(c.locks, l)
		for range runsOfEachLock {
			c.group.Go(func() { c.runLoop(l) })
		}
		c.group.Go(func() { c.compete(l) })
		c.group.Go(func() { c.injectFaults(l) })
	}
	return c
}

// urls returns the HTTP addresses of all nodes.
func (r *testRun) urls() (all []string) {
	for _, n := range r.c.nodes {
		all = append(all, n.url)
	}
	return all
}

// runLoop runs commands under the lock, one after another.
func (c *commands) runLoop(l *commandLock) {
	for c.ctx.Err() == nil {
		run, err := c.start(l)
		if err != nil {
			c.violation("cannot start a run: " + err.Error())
			return
		}
		if run == nil {
			return
		}
		<-run.Ended()
		l.remove(run)
		c.checkExit(run)
		pause(c.ctx, time.Duration(c.rand.IntN(300))*time.Millisecond)
	}
}

// start starts a run, or returns nil if the workload has stopped. Half of the commands exit soon,
// and the others last until a fault ends them.
func (c *commands) start(l *commandLock) (*commandRun, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil, nil
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	duration := 200 + c.rand.IntN(3000)
	if c.rand.IntN(2) == 0 {
		duration = 20_000
	}
	run := &commandRun{id: c.nextID(), allowed: map[int]bool{0: true, exitcode.RunLost: true, exitcode.RunUnavailable: true}}
	var argv []string
	if c.hasNamespaces {
		argv = c.net.wrap(commandsAt)
	}
	argv = append(argv, c.c.program, "run", "--server="+strings.Join(c.urls(), ","), "--owner=run "+run.id)
	argv = append(argv, strings.Fields(commandFlags)...)
	argv = append(argv, l.name, "--", self, "command", fmt.Sprint(duration))
	run.Process, err = harness.Start(harness.Command{
		Argv: argv, Env: []string{heartbeatDirEnv + "=" + c.dir, runIDEnv + "=" + run.id}, Stdout: c.log, Stderr: c.log,
	})
	if err != nil {
		return nil, err
	}
	l.runs = append(l.runs, run)
	return run, nil
}

func (c *commands) nextID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count++
	return fmt.Sprint(c.count)
}

func (l *commandLock) remove(run *commandRun) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs = slices.DeleteFunc(l.runs, func(r *commandRun) bool { return r == run })
}

// allow adds to the run's acceptable exit codes.
func (r *commandRun) allow(codes ...int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, code := range codes {
		r.allowed[code] = true
	}
}

func (r *commandRun) mayEndWith(code int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.allowed[code]
}

// checkExit checks that a run exited with an acceptable code and left no process behind. If the
// wrapper was killed by a signal, its guardian may still be cleaning up.
func (c *commands) checkExit(run *commandRun) {
	code := run.Code()
	c.history.note("run "+run.id, fmt.Sprintf("exited with code %d", code))
	c.mu.Lock()
	c.codes[code]++
	c.mu.Unlock()
	if !run.mayEndWith(code) {
		c.violation(fmt.Sprintf("run %s exited with unexpected code %d; see commands.log", run.id, code))
	}
	if left := descendants(c.dir, run.id); code >= 0 && len(left) > 0 {
		c.violation(fmt.Sprintf("run %s exited with code %d and left processes %v running", run.id, code, left))
	}
}

func (c *commands) violation(what string) {
	c.history.note("", what)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wrong = append(c.wrong, what)
}

// compete repeatedly acquires the lock as the rival, and holds it briefly.
func (c *commands) compete(l *commandLock) {
	for c.ctx.Err() == nil {
		lease, err := c.rival.Lock(c.ctx, l.name, client.TTL(3*time.Second))
		if err != nil {
			continue // the nodes are unavailable
		}
		t := interval{lock: l.name, token: lease.Token(), who: "the rival"}
		for end := time.Now().Add(100 * time.Millisecond); ; time.Sleep(5 * time.Millisecond) {
			now := monotonic()
			if lease.Err() != nil {
				break
			}
			if t.end = now; t.begin == 0 {
				t.begin = now
			}
			if time.Now().After(end) {
				break
			}
		}
		_ = lease.Unlock(c.ctx) // otherwise the lease expires
		if t.begin > 0 {
			c.mu.Lock()
			c.intervals = append(c.intervals, t)
			c.mu.Unlock()
		}
		pause(c.ctx, time.Duration(300+c.rand.IntN(2000))*time.Millisecond)
	}
}

// stop kills all wrappers, and returns when none of their descendants is left.
func (c *commands) stop() { c.ending.Do(c.finish) }

func (c *commands) finish() {
	c.end()
	for _, l := range c.locks {
		l.mu.Lock()
		for _, run := range l.runs {
			run.allow(sigkilled)
			run.noGuardian.Lock()
			c.history.note("run "+run.id, "kill -9 at shutdown")
			run.KillAll()
			run.noGuardian.Unlock()
		}
		l.mu.Unlock()
	}
	c.group.Wait()
	// Keep the namespace partitioned. Otherwise its kernel could retransmit a request long after
	// the run that sent it was killed.
	if c.hasNamespaces {
		if _, err := c.net.disturb(c.blackout()); err != nil {
			c.violation("cannot partition the commands' namespace: " + err.Error())
		}
	}
	_ = c.rival.Close()
	err := eventually(exitTimeout, func() error {
		if left := descendants(c.dir, ""); len(left) > 0 {
			return fmt.Errorf("processes %v are still running", left)
		}
		return nil
	})
	if err != nil {
		c.violation("orphans: " + err.Error())
	}
	_ = c.log.Close()
}

// check reports violations and prints statistics. It must be called after stop.
func (c *commands) check() {
	heartbeats, beats, err := readHeartbeats(c.dir)
	if err != nil {
		c.t.Error(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.Concat(heartbeats, c.intervals)
	wrong := checkIntervals(all)
	for _, w := range wrong {
		at := time.Now().Add(w.second.begin - monotonic())
		c.t.Errorf("%s\nin the %v before the second holder began, stalls took %v",
			w.describe(c.history, all, 12*time.Second), killMargin, c.watch.StalledBetween(at.Add(-killMargin), at))
	}
	for _, w := range c.wrong {
		c.t.Error(w)
	}
	fmt.Printf("%d runs, of which %d started their command; %d grants to a competing client; %d heartbeats\n%d lost their lock; %d overlaps; exit codes %v\n%s\n",
		c.count, len(merge(heartbeats)), len(c.intervals), beats, c.codes[exitcode.RunLost], len(wrong), c.codes, c.reportLocked())
}
