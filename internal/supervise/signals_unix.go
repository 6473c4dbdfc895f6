//go:build linux || darwin

package supervise

import (
	"os"
	"os/signal"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// forwarded lists the signals that are forwarded to the command's process group.
var forwarded = []os.Signal{
	unix.SIGINT,
	unix.SIGTERM,
	unix.SIGHUP,
	unix.SIGQUIT,
	unix.SIGUSR1,
	unix.SIGUSR2,
	unix.SIGWINCH,
}

// Signals catches signals on behalf of the command. Signals that this process was started ignoring,
// as under nohup, stay ignored here and in the command.
type Signals struct {
	c chan os.Signal
	// interrupted means that SIGINT ended the wait, the command or its leftover processes.
	interrupted bool
	// alone means that the SIGINT reached no other process of the shell's job.
	alone bool
	// askedToStop means that a termination signal has arrived, whatever its effect was.
	askedToStop bool
	// held is the signal that Run has kept from the command.
	held heldSignal
}

// Listen starts catching signals.
func Listen() *Signals {
	s := &Signals{c: make(chan os.Signal, 32)}
	signal.Notify(s.c, append(notIgnored(forwarded), unix.SIGTSTP, unix.SIGCONT, unix.SIGPIPE)...)
	return s
}

// notIgnored returns the signals that this process does not ignore.
func notIgnored(signals []os.Signal) []os.Signal {
	var caught []os.Signal
	for _, sig := range signals {
		if !signal.Ignored(sig) {
			caught = append(caught, sig)
		}
	}
	return caught
}

// AskedToStop reports whether Run or Until has received a termination signal. It must not be called
// while either is active.
func (s *Signals) AskedToStop() bool { return s.askedToStop }

// ReraiseInterrupt ends this process with SIGINT if Ctrl-C appears to have ended the command or the
// wait before it. Otherwise it returns. Call it last.
//
// A shell aborts its script only if the foreground process died from SIGINT; an exit code would
// mean that the process has handled the interrupt. SIGQUIT needs no such treatment, because shells
// react to it regardless of how the process ended.
func (s *Signals) ReraiseInterrupt() {
	if !s.interrupted || signal.Ignored(unix.SIGINT) || !isForeground() {
		return
	}

	signal.Reset(unix.SIGINT)
	pid := os.Getpid()
	if s.alone {
		pid = 0 // the whole process group, as the terminal would have done
	}
	_ = unix.Kill(pid, unix.SIGINT)
	time.Sleep(time.Second) // another thread may receive the signal
}

// Until calls onSignal at the first termination signal. It is for the times when no command is
// running. SIGTSTP stops the process if a shell can continue it, and other signals are dropped.
// stop reports whether onSignal was called. After stop, signals are queued for Run. A signal that
// an earlier Run has held back arrives when its time is up.
func (s *Signals) Until(onSignal func()) (stop func() (called bool)) {
	done, ended := make(chan struct{}), make(chan struct{})
	called := false
	go func() {
		defer close(ended)
		for !called {
			select {
			case <-done:
				return
			case <-s.held.due:
				called = true
				onSignal()
			case sig := <-s.c:
				switch {
				case sig == unix.SIGTSTP:
					tty := openTerminal()
					if !tty.lacksJobControl() {
						stopSelf()
					}
					tty.close()
				case isStopSignal(sig):
					called = true
					s.askedToStop = true
					s.interrupted = sig == unix.SIGINT
					onSignal()
				}
			}
		}
	}()

	return sync.OnceValue(func() bool {
		close(done)
		<-ended
		return called
	})
}
