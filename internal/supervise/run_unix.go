//go:build linux || darwin

package supervise

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// wrapper is what Run does while the command runs.
type wrapper struct {
	options *Options
	signals *Signals
	wire    wire
	term    *terminal
	print   *printer
	group   int // this process's group, if there is a terminal

	dirName    string // of the command's files
	unattended bool   // no shell could continue this process

	reports chan report   // closed when the guardian is gone
	alarm   *alarm        // for a guardian that does not do its work
	ended   chan struct{} // closed when the guardian has ended
	process *os.Process
	// inherited are children of whatever has been replaced by this program (exec): they are not ours.
	inherited []process
	family    family
	leader    int // 0: it has not begun, as far as is known

	begun      time.Time
	suspension suspension

	killAt    instant // what the guardian was told last
	lost      bool    // the guardian was told so, or overruled
	overruled bool
	out       *Outcome

	resumed int // how many times the guardian was told to continue the command
}

// Run runs the command until it has ended and nothing of it is left. An error says that it could not be begun, or that
// the guardian has failed; in the second case everything was killed.
func Run(o *Options, s *Signals) (Outcome, error) {
	// The guardian is not bound to this thread, but to the process: it watches a socket.
	if err := adopt(); err != nil {
		return Outcome{}, err
	}
	w := &wrapper{
		options: o, signals: s, reports: make(chan report), ended: make(chan struct{}), term: openTerminal(), print: newPrinter(o.Say),
		dirName: newDirName(), begun: time.Now(), suspension: suspension{slept: uncounted()},
	}
	defer w.term.close()
	defer w.print.close()
	var err error
	if w.inherited, err = w.family.list(); err != nil {
		return Outcome{}, fmt.Errorf("listing processes: %w", err)
	}
	if w.alarm, err = newAlarm(); err != nil {
		return Outcome{}, err
	}
	defer w.alarm.close()
	if err := w.begin(); err != nil {
		return Outcome{}, err
	}
	defer w.wire.close()
	out, err := w.stay()
	s.interrupted, s.alone = out.Interrupted && !out.Lost, out.Alone
	return out, err
}

// begin starts the guardian and tells it what to do.
func (w *wrapper) begin() error {
	mine, its, err := newWires()
	if err != nil {
		return err
	}
	w.wire = mine
	if err := w.startGuardian(its); err != nil {
		mine.close()
		return fmt.Errorf("starting the guardian: %w", err)
	}
	first := &start{Grace: w.options.Grace, OnLost: w.options.OnLost, Leftover: w.options.Leftover, Files: w.options.Files, DirName: w.dirName}
	if w.term != nil {
		w.group = unix.Getpgrp()
		first.Group = w.group
		w.unattended = w.term.isUnattended()
		first.Foreground = term.IsTerminal(0) && w.mayGive()
	}
	w.killAt = w.deadline()
	first.KillAt = w.killAt
	_ = w.wire.send(&order{Start: first}) // if it is gone already, that shows
	go w.hear()
	return nil
}

// mayGive tells whether the command gets the terminal before it asks. In a pipeline it does not: another part may use it, such as a pager.
// Nor without a shell: Ctrl-Z could stop a child of the command and not the command itself, which nobody would notice.
func (w *wrapper) mayGive() bool {
	return w.group != 0 && w.term.foreground() == w.group && !w.unattended && isAlone()
}

// startGuardian starts this program again, in a process group of its own: what a terminal, or kill with a negative number, sends to
// the wrapper's group is for the wrapper alone.
func (w *wrapper) startGuardian(its wire) error {
	defer its.close()
	if _, err := unix.FcntlInt(uintptr(its), unix.F_SETFD, 0); err != nil {
		return err
	}
	program, err := self()
	if err != nil {
		return err
	}
	p, err := os.StartProcess(program, append([]string{guardianName, strconv.Itoa(int(its))}, w.options.Argv...), &os.ProcAttr{
		Env:   w.options.Env,
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
		Sys:   woken(),
	})
	if err != nil {
		return err
	}
	w.process = p
	go func() {
		defer close(w.ended)
		_, _ = p.Wait()
	}()
	return nil
}

// hear passes on what the guardian reports.
func (w *wrapper) hear() {
	defer close(w.reports)
	for {
		var r report
		if w.wire.receive(&r, 0) != nil {
			return
		}
		w.reports <- r
	}
}

// deadline is when the command is to be killed at the latest, as far as the lease is known now.
func (w *wrapper) deadline() (at instant) {
	for range 10 {
		t := now() // before: a pause in between must not make it later
		left := w.options.Lease.Remaining()
		doubt := w.suspension.notice(uncounted(), time.Since(w.begun)+left)
		at = max(at, t.add(left-doubt-w.options.Reserve))
		if now() < t.add(time.Millisecond) {
			break // there was none
		}
	}
	return at
}

// stay passes on deadlines, signals and stops until the guardian reports the end, or is gone.
func (w *wrapper) stay() (Outcome, error) {
	poll := time.NewTicker(w.options.Poll)
	defer poll.Stop()
	gone := w.options.Lease.Lost()
	for {
		w.watchGuardian()
		select {
		case r, more := <-w.reports:
			if !more {
				return w.conclude()
			}
			w.heard(&r)
		case <-gone:
			gone = nil
			w.lost = true
			w.killAt = min(w.killAt, now())
			_ = w.wire.send(&order{Lost: true})
		case <-poll.C:
			w.renewed()
		case s := <-w.signals.c:
			w.signalled(s)
		case <-w.alarm.C:
			w.overrule()
		}
	}
}

// renewed tells the guardian of a later deadline.
func (w *wrapper) renewed() {
	if glance > 0 {
		_, _ = w.family.list(w.inherited...) // for the case that the guardian is killed
	}
	if w.lost {
		return
	}
	// What is later by less was computed twice from the same answer.
	if killAt := w.deadline(); killAt > w.killAt.add(time.Millisecond) && w.wire.send(&order{KillAt: killAt}) == nil {
		w.killAt = killAt
	}
}

// watchGuardian sets the alarm for the moment at which the command must have been killed by the guardian. It is half the reserve
// later, so that the other half is left for what the guardian has failed to do.
func (w *wrapper) watchGuardian() {
	at := w.killAt.add(w.options.Reserve / 2)
	if w.options.OnLost != Kill || w.out != nil {
		at = 0
	}
	if err := w.alarm.set(at); err != nil {
		w.overrule()
	}
}

// overrule ends the command in the place of a guardian that has not done so in time: it is stopped, or starved. The guardian itself is killed last:
// if somebody kills this process meanwhile, the guardian ends what is left when it goes on.
func (w *wrapper) overrule() {
	if w.options.OnLost != Kill || w.out != nil || now() < w.killAt {
		return
	}
	w.lost, w.overruled = true, true
	guardian := w.process.Pid
	if p, err := look(w.leader); err == nil && p.parent == guardian { // at once: a long list of processes takes time
		_ = signalProcess(p, unix.SIGKILL)
	}
	left, _ := w.family.list(w.inherited...)
	for _, p := range left {
		if p.pid != guardian {
			_ = signalProcess(p, unix.SIGKILL)
		}
	}
	_ = w.process.Kill()
	time.Sleep(sweepPause) // the alarm goes off again until it is gone, which a hanging disk can delay
}

// heard takes a report.
func (w *wrapper) heard(r *report) {
	switch {
	case r.Started != 0:
		w.leader = r.Started
		w.family.add(r.Started)
	case r.Stopped != 0 && r.Resumed == w.resumed: // a stop from before the last Resume is over
		w.stop()
	case r.Gone != nil:
		w.out = r.Gone
	}
}

// signalled passes a signal on.
func (w *wrapper) signalled(s os.Signal) {
	sig, ok := s.(syscall.Signal)
	switch {
	case !ok || sig == unix.SIGCONT || sig == unix.SIGPIPE:
	case sig == unix.SIGTSTP:
		_ = w.wire.send(&order{Signal: int(sig)})
		w.stop()
	default:
		_ = w.wire.send(&order{Signal: int(sig)})
	}
}

// stop stops this process with the command, so that the shell that has started it takes notice. Meanwhile nobody renews; the
// guardian sees to the deadline. Without a shell, the command goes on.
func (w *wrapper) stop() {
	if !w.unattended {
		w.print.say("stopped; the lock is not renewed meanwhile: unless continued within " +
			soon(time.Duration(w.killAt.add(-w.options.Grace)-now())) + ", the command is ended")
		w.print.flush()
		stopSelf()
	}
	// Continued. The deadline may have passed: then the guardian has done its work, and what is sent now does not count.
	w.renewed()
	if w.wire.send(&order{Resume: true, Terminal: w.mayGive()}) == nil {
		w.resumed++
	}
}

// conclude is for the end of the guardian.
func (w *wrapper) conclude() (Outcome, error) {
	<-w.ended
	w.term.give(w.leader, w.group)
	if w.out != nil { // it has seen the end of everything, perhaps without knowing who has killed the command
		w.out.Lost = w.out.Lost || w.overruled && w.out.Code == 128+int(unix.SIGKILL)
		return *w.out, nil
	}
	for !reapAll() || !w.family.isGone() {
		found, _ := w.family.kill(w.inherited...)
		if len(found) == 0 && len(w.inherited) > 0 {
			break // without those, reapAll would be the one to say so
		}
		w.term.give(w.leader, w.group)
		time.Sleep(sweepPause)
	}
	for _, dir := range candidateDirs(w.dirName) {
		_ = os.RemoveAll(dir)
	}
	killed := Outcome{Code: 128 + int(unix.SIGKILL), Begun: true, Lost: w.lost}
	if w.lost {
		if w.leader == 0 { // the guardian was too slow to say so
			w.print.say(tooLate)
		}
		return killed, nil
	}
	return killed, errGuardian
}

const tooLate = "the lock was about to be lost before the command could begin"

// sweepPause is between two looks at what there is to kill.
const sweepPause = 5 * time.Millisecond

var errGuardian = errors.New("the guardian process has ended before its command, which was killed with all that it had started")
