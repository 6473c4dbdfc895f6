//go:build linux || darwin

package supervise

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// guardianName is the name under which a guardian is started, for those who list processes, and for itself.
// Whoever looks for this program by name finds the wrapper alone.
const guardianName = "dd-guardian"

// Guardian tells whether this process was started as a guardian, and then does the work of one; code is what the process is to
// end with. A program that uses Run calls it first of all, before anything else is done.
func Guardian() (code int, is bool) {
	if len(os.Args) < 3 || os.Args[0] != guardianName {
		return 0, false
	}
	fd, err := strconv.Atoi(os.Args[1])
	if err != nil {
		return notExecutable, true
	}
	unix.CloseOnExec(fd)
	out, err := guardOver(wire(fd), os.Args[2:])
	if err != nil {
		fmt.Fprintf(os.Stderr, "doubledutch: %v\n", err)
		return notExecutable, true
	}
	return out.Code, true
}

// guard is the guardian at work. It is one loop on one thread, which waits for its descriptors.
type guard struct {
	wire   wire
	order  start
	term   *terminal
	notice *notice
	print  *printer

	bell   *bell
	family family

	leader   int // the command: its process id, and that of its group
	ended    bool
	status   unix.WaitStatus // once it has ended
	gone     bool            // nothing is left
	orphaned bool            // the wrapper is gone
	stage    stage
	killAt   instant // the deadline of the lease, less the reserve
	dieAt    instant // when dying begins on other grounds; 0: never
	sayAt    instant // when a person is told what is waited for; 0: never
	lost     bool
	out      Outcome
	resumed  int // how many times the wrapper has said Resume

	protected map[int]bool // processes that cannot be killed, and of which that was said

	direct direct // signals that this process got itself
	held   []held // signals to be passed on
	strays strays
}

// guardOver runs the command, and returns when nothing of it is left.
func guardOver(w wire, argv []string) (*Outcome, error) {
	_ = os.WriteFile("/proc/self/comm", []byte("dd-guardian"), 0) // on Linux, for those who list processes; it would be "exe"
	// The parent-death signal is for the end of the thread that started the command: it must not end before the process.
	runtime.LockOSThread()
	if err := adopt(); err != nil {
		return nil, err
	}
	g := &guard{wire: w, term: openTerminal(), protected: map[int]bool{}, print: newPrinter(func(line string) { fmt.Fprintln(os.Stderr, "doubledutch: "+line) })}
	defer g.print.close()
	var first order
	if err := w.receive(&first, 0); err != nil || first.Start == nil {
		return nil, errors.New("the wrapper was gone before it said what to do")
	}
	g.order, g.killAt = *first.Start, first.Start.KillAt
	out, err := g.run(argv)
	if err != nil {
		return nil, err
	}
	_ = w.send(&report{Gone: out})
	return out, nil
}

// run starts the command and stays with it to the end.
func (g *guard) run(argv []string) (*Outcome, error) {
	if err := g.prepare(); err != nil {
		return nil, err
	}
	if g.order.OnLost == Kill && now() >= g.killAt.add(-g.order.Grace) {
		g.print.say(tooLate)
		g.print.flush() // the wrapper may kill this process at any moment
		return &Outcome{Lost: true}, nil
	}
	// The files are removed before the final report, because the wrapper may never read it.
	files := createFiles(g.order.Files, candidateDirs(g.order.DirName), g.print)
	defer files.remove()
	if err := g.start(argv, files.env); err != nil {
		g.print.say(err.Error())
		return &Outcome{Code: codeOf(err)}, nil
	}
	_ = g.wire.send(&report{Started: g.leader})
	for {
		t := now()
		g.listen()
		g.look()
		if g.gone {
			break
		}
		g.act(t)
		g.passOn(t)
		g.resumeStrays(t)
		g.await()
	}
	g.out.Code, g.out.Begun, g.out.Lost = shellCode(g.status), true, g.lost && g.order.OnLost != Warn
	g.out.Collected = files.collected()
	return &g.out, nil
}

// prepare makes what the loop waits for, and what the command is given.
func (g *guard) prepare() (err error) {
	caught := heeded(append(forwarded, unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU, unix.SIGPIPE))
	g.direct.note(caught) // they are for the wrapper; here they must not end the process
	if g.bell, err = newBell(); err != nil {
		return err
	}
	ends := make(chan os.Signal, 1)
	signal.Notify(ends, unix.SIGCHLD)
	go func() {
		for range ends {
			g.bell.ring()
		}
	}()
	g.notice, err = newNotice(g.killAt)
	return err
}

// start starts the command, in a process group of its own.
func (g *guard) start(argv, env []string) error {
	path, err := find(argv[0])
	if err != nil {
		return err
	}
	if err := g.notice.bequeath(); err != nil {
		return err
	}
	p, err := execute(path, argv, &os.ProcAttr{
		Env:   slices.Concat(os.Environ(), env, g.notice.variables()),
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
		Sys:   bound(),
	})
	g.notice.bequeathed()
	if err != nil {
		return explain(path, err)
	}
	g.leader = p.Pid
	g.family.add(p.Pid)
	if g.order.Foreground {
		g.term.give(g.order.Group, g.leader)
	}
	return p.Release() // this process waits for all its children together
}

// await waits for something to do.
func (g *guard) await() {
	patience := -time.Millisecond
	switch {
	case g.stage == dying:
		patience = 5 * time.Millisecond // what was started meanwhile has to be found
	case g.ended:
		patience = 500 * time.Millisecond
	}
	orders := g.wire
	if g.orphaned {
		orders = -1
	}
	if err := g.bell.await(g.wakeAt(), patience, orders); err != nil {
		g.die() // without a clock, nothing is safe
	}
	if glance > 0 {
		_, _ = g.family.list()
	}
}

// listen obeys all orders that are there. What is judged afterwards is judged by a time that was read before: wherever this process was
// paused, a deadline that was moved meanwhile is known, or the pause is not counted yet.
func (g *guard) listen() {
	for !g.orphaned {
		var o order
		err := g.wire.receive(&o, unix.MSG_DONTWAIT)
		switch {
		case errors.Is(err, unix.EAGAIN):
			return
		case errors.Is(err, io.EOF):
			g.orphaned = true
			g.abandoned()
		case err == nil:
			g.obey(&o)
		}
	}
}

func (g *guard) obey(o *order) {
	switch {
	case o.KillAt != 0 && !g.lost:
		g.killAt = o.KillAt
		g.notice.moved(o.KillAt)
	case o.Lost:
		g.loseNow()
	case o.Signal != 0:
		g.hold(unix.Signal(o.Signal))
	case o.Resume:
		g.resumed++
		if o.Terminal && !g.ended {
			g.term.give(g.order.Group, g.leader)
		}
		g.goOn()
	}
}

// look takes note of children that have changed their state, and of the end.
func (g *guard) look() {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WNOHANG|unix.WUNTRACED|waitFlags, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.ECHILD):
			g.gone = g.family.isGone() || g.mayLeave()
			return
		case pid <= 0:
			g.gone = g.ended && g.mayLeave()
			return
		case pid != g.leader:
		case status.Stopped():
			g.stopped(status.StopSignal())
		default:
			g.ended, g.status = true, status
			had := g.term.give(g.leader, g.order.Group) // keys are for the wrapper now, which passes them on to what is left
			g.out.Interrupted = status.Signaled() && status.Signal() == unix.SIGINT
			g.out.Alone = had && g.out.Interrupted
			g.leftover()
		}
	}
}

// mayLeave tells whether all that is left of a command that has ended may stay.
func (g *guard) mayLeave() bool {
	return g.order.Leftover == Leave && g.stage != dying && len(g.group()) == 0
}

// stopped decides what to do when the command was stopped.
func (g *guard) stopped(by syscall.Signal) {
	g.strays = strays{}
	if g.order.Group == 0 || g.stage != running {
		return // nobody could continue it but who has stopped it
	}
	had := g.term.foreground() == g.leader
	if by == unix.SIGTTIN || by == unix.SIGTTOU {
		// It wants the terminal. It has it by now, or can have it, if ours is in the foreground.
		if had || g.term.give(g.order.Group, g.leader) {
			g.goOn()
			return
		}
	} else if by == unix.SIGSTOP && !had {
		return
	}
	g.term.give(g.leader, g.order.Group)
	_ = g.wire.send(&report{Stopped: int(by), Resumed: g.resumed})
}

// shellCode is how a shell tells the end of a process.
func shellCode(status unix.WaitStatus) int {
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}
