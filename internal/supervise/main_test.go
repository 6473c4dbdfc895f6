//go:build linux

package supervise

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// modeVariable turns the test binary into a helper process.
const modeVariable = "SUPERVISE_TEST_MODE"

func TestMain(m *testing.M) {
	if code, is := Guardian(); is {
		os.Exit(code)
	}
	switch os.Getenv(modeVariable) {
	case "wrap":
		os.Exit(wrapMain(os.Args[1:]))
	case "await":
		interrupted, key := make(chan struct{}), make(chan os.Signal, 1)
		Listen().Until(func() { close(interrupted) })
		signal.Notify(key, unix.SIGTSTP)
		fmt.Println("<waiting>")
		<-key
		fmt.Println("<key>")
		<-interrupted
		fmt.Println("<interrupted>")
		os.Exit(0)
	case "exit-in-thread":
		exitInAnotherThread()
	case "log-signals":
		os.Exit(logSignals(os.Args[1]))
	case "":
		prereq.ShortTests("TestExitCodesMatchAShell", "TestStreamsArePassedThrough", "TestSleepIsSubtractedUntilTheSecondRenewal",
			"TestShellLine", "TestBatchLine", "TestBatchLineRejectsWhatCannotBeQuoted")
		prereq.Parallel(8)
		prereq.ClearSettings()
		os.Exit(m.Run())
	}
}

// exitInAnotherThread exits with 0 from a thread other than the main one, as a JVM or a Go program may.
func exitInAnotherThread() {
	if runtime.LockOSThread(); unix.Gettid() != os.Getpid() {
		os.Exit(0)
	}
	go exitInAnotherThread()
	select {}
}

// notStarted is what wrapMain prints if the lease has kept the command from starting.
const notStarted = "the command was not started"

// wrapMain runs a command under a lease that is renewed for as long as a file exists.
func wrapMain(args []string) int {
	flags := flag.NewFlagSet("wrap", flag.ExitOnError)
	ttl := flags.Duration("ttl", time.Hour, "")
	grace := flags.Duration("grace", 100*time.Millisecond, "")
	reserve := flags.Duration("reserve", 100*time.Millisecond, "")
	renewed := flags.String("renewed", "", "")
	newTTL := flags.String("new-ttl", "", "")
	lost := flags.String("lost", "", "")
	stopping := flags.String("stopping", "", "")
	onLost := flags.String("on-lost", string(Kill), "")
	leftover := flags.String("leftover", string(Wait), "")
	stopWait := flags.Duration("stop-wait", 0, "")
	reportStop := flags.Bool("report-stop", false, "")
	_ = flags.Parse(args)
	lease := &fileLease{ttl: *ttl, renewed: *renewed, newTTL: *newTTL, stopping: *stopping, gone: make(chan struct{})}
	lease.until = now().add(*ttl)
	if *lost != "" {
		go func() {
			for {
				if _, err := os.Stat(*lost); err == nil {
					close(lease.gone)
					return
				}
				time.Sleep(5 * time.Millisecond)
			}
		}()
	}
	var env []string
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, modeVariable+"=") {
			env = append(env, v)
		}
	}
	signals := Listen()
	out, err := Run(&Options{
		Argv: flags.Args(), Env: env, Lease: lease, Grace: *grace, Reserve: *reserve, Poll: 10 * time.Millisecond,
		OnLost: OnLost(*onLost), Leftover: Leftover(*leftover), Files: []File{{Variable: "KEY_FILE", Name: "key", Content: "secret"}},
		StopWait: *stopWait, ReportStop: *reportStop,
		Print: func(line string) { fmt.Fprintln(os.Stderr, "wrap: "+line) },
	}, signals)
	fmt.Fprintf(os.Stderr, "gone by %v\n", now())
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		return 125
	case out.Lost:
		if !out.Started {
			fmt.Fprintln(os.Stderr, notStarted)
		}
		return 123
	case out.StopSignal != 0:
		return 128 + int(out.StopSignal)
	}
	signals.ReraiseInterrupt()
	return out.Code
}

// idle ends a Bash script that waits for a signal. It starts no processes, because Bash can hang if
// it is signalled during a fork.
//
// A trap that interrupts it must not read, for example with $(<file). If the timeout of the
// interrupted read passes meanwhile, Bash 5.2 abandons the trap and goes on with the loop.
const idle = `while :; do read -rt 0.02 -u $idle; done`

// toIdle starts such a script. It must precede the traps, because a signal during a process
// substitution also confuses Bash.
const toIdle = `exec {idle}<> <(:); `

// logSignals writes the signals that it receives to a file, until SIGUSR2. Bash cannot do that
// reliably; see idle.
func logSignals(file string) int {
	received := make(chan os.Signal, 32)
	signal.Notify(received, forwarded...)
	f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	for entry := "ready"; err == nil; entry = unix.SignalName((<-received).(syscall.Signal)) {
		if _, err = fmt.Fprintln(f, entry); entry == "SIGUSR2" {
			return 3
		}
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// fileLease renews itself when it is queried, for as long as a file exists.
type fileLease struct {
	ttl      time.Duration
	renewed  string
	newTTL   string // once this file has a duration, that is the TTL
	stopping string // once it is lost, the lease is stopping for as long as this file exists
	until    instant
	gone     chan struct{}
}

func (l *fileLease) Remaining() time.Duration {
	if l.IsStopping() {
		return 0 // as a client's lease does, a moment before the loss is relayed
	}

	text, _ := os.ReadFile(l.newTTL)
	if ttl, err := time.ParseDuration(string(text)); err == nil && ttl != l.ttl {
		l.ttl, l.until = ttl, now().add(ttl)
	}
	if _, err := os.Stat(l.renewed); err == nil && l.until < now().add(l.ttl-20*time.Millisecond) {
		l.until = now().add(l.ttl)
	}
	return time.Duration(l.until - now())
}

func (l *fileLease) Lost() <-chan struct{} { return l.gone }

func (l *fileLease) IsStopping() bool {
	_, err := os.Stat(l.stopping)
	return err == nil
}
