package supervise

import (
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// On Windows there is no guardian: a job object ends the command with this process. But if this process is suspended, by a debugger say, the
// command goes on beyond the deadline.

// killed is the exit code of what was killed, as a shell would tell it.
const killed = 128 + 9

// glance is how long the end of the command, or a deadline, may go unnoticed.
const glance = 20 * time.Millisecond

// guard has the command and the lease.
type guard struct {
	options *Options
	order   start
	print   *printer
	notice  notice
	job     *job
	leader  *os.Process

	ended  bool
	stage  stage
	killAt instant // the deadline of the lease, less the reserve
	dieAt  instant // when dying begins on other grounds; 0: never
	sayAt  instant // when a person is told what is waited for; 0: never
	lost   bool
}

// notice has nothing: a command has no descriptors here that could tell it.
type notice struct{}

func (notice) tellLost(instant) {}

// Supported tells whether Run works on this system.
func Supported() bool { return true }

// Guardian returns false: this process is none.
func Guardian() (code int, is bool) { return 0, false }

// Check tells whether Run could begin a command now. Nothing of the command is run. The code is that of a shell if there is an error.
func Check(argv []string) (code int, err error) {
	_, err = find(argv[0])
	return codeOf(err), err
}

// Run runs the command until it has ended and nothing of it is left. An error says that it could not be begun.
func Run(o *Options, s *Signals) (Outcome, error) {
	g := &guard{options: o, order: start{Grace: o.Grace, OnLost: o.OnLost, Leftover: o.Leftover}, print: newPrinter(o.Say)}
	defer g.print.close()
	var err error
	if g.job, err = newJob(); err != nil {
		return Outcome{}, err
	}
	defer g.job.close()
	g.renewed()
	if o.OnLost == Kill && now() >= g.killAt.add(-o.Grace) {
		g.print.say("the lock was about to be lost before the command could begin")
		return Outcome{Lost: true}, nil
	}
	files := createFiles(o.Files, candidateDirs(newDirName()), g.print)
	defer files.remove()
	path, err := find(o.Argv[0])
	if err == nil {
		g.leader, err = g.job.start(path, o.Argv, slices.Concat(o.Env, files.env))
	}
	if err != nil {
		g.print.say(err.Error())
		return Outcome{Code: codeOf(err)}, nil
	}
	code := g.stay(s)
	if o.Leftover == Leave {
		_ = g.job.endsWithHandle(false)
	}
	return Outcome{Code: code, Begun: true, Lost: g.lost && o.OnLost != Warn, Collected: files.collected()}, nil
}

// stay returns the exit code of the command when all that has to end has ended.
func (g *guard) stay(s *Signals) (code int) {
	ends := make(chan int, 1)
	go func() {
		state, err := g.leader.Wait()
		if err != nil {
			ends <- killed
			return
		}
		ends <- state.ExitCode()
	}()
	tick := time.NewTicker(glance)
	defer tick.Stop()
	asked := now()
	gone := g.options.Lease.Lost()
	for !g.gone() {
		select {
		case code = <-ends:
			g.ended = true
			g.leftover()
		case <-gone:
			gone = nil
			g.loseNow()
		case sig := <-s.c:
			g.askToEnd()
			if sig == syscall.SIGTERM { // the console is closed, or the machine shuts down: there are seconds left
				g.dieAt = now().add(g.order.Grace)
				g.stage = max(g.stage, ending)
			}
		case <-tick.C:
		}
		if t := now(); t > asked.add(g.options.Poll) {
			asked = t
			g.renewed()
		}
		g.act(now())
	}
	return code
}

// renewed moves the deadline if the lease lasts longer than was known.
func (g *guard) renewed() {
	if t := now(); !g.lost {
		g.killAt = max(g.killAt, t.add(g.options.Lease.Remaining()-g.options.Reserve))
	}
}

// gone tells whether nothing is left, or only what may stay.
func (g *guard) gone() bool {
	if !g.ended {
		return false
	}
	left, err := g.left()
	return err == nil && len(left) == 0 || g.order.Leftover == Leave && g.stage != dying
}

func (g *guard) left() ([]int, error) { return g.job.processes() }

// askToEnd is what comes nearest to TERM: the programs that share this console get Ctrl-Break, and nobody else does.
func (g *guard) askToEnd() {
	if err := windows.GenerateConsoleCtrlEvent(windows.CTRL_BREAK_EVENT, uint32(g.leader.Pid)); err != nil {
		g.print.say("the command cannot be asked to end, only killed: " + err.Error())
	}
}

func (g *guard) kill() { g.job.kill() }

// undisturbed runs f: no terminal stops a process here.
func undisturbed(f func()) { f() }

func now() instant { return instant(windows.DurationSinceBoot()) }

// Signals catches what ends a program on this system: Ctrl-C, Ctrl-Break, and the end of the console or the machine.
type Signals struct{ c chan os.Signal }

// Listen begins to catch.
func Listen() *Signals {
	s := &Signals{make(chan os.Signal, 32)}
	signal.Notify(s.c, os.Interrupt, syscall.SIGTERM)
	return s
}

// Follow returns: here a console tells all its programs of Ctrl-C itself, and an exit code says nothing about it.
func (*Signals) Follow() {}

// Until is for the time before there is a command: it calls f at the first signal. After stop has returned, which tells whether f was called,
// signals are kept for Run.
func (s *Signals) Until(f func()) (stop func() (called bool)) {
	done, ended := make(chan struct{}), make(chan struct{})
	called := false
	go func() {
		defer close(ended)
		select {
		case <-done:
		case <-s.c:
			called = true
			f()
		}
	}()
	return sync.OnceValue(func() bool {
		close(done)
		<-ended
		return called
	})
}
