//go:build linux

package supervise

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// modeVariable makes this test binary behave as something else.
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
	case "hear":
		os.Exit(hear(os.Args[1]))
	case "":
		os.Exit(m.Run())
	}
}

// wrapMain runs the rest of its arguments under a lease that is renewed as long as a file is there.
func wrapMain(args []string) int {
	flags := flag.NewFlagSet("wrap", flag.ExitOnError)
	ttl := flags.Duration("ttl", time.Hour, "")
	grace := flags.Duration("grace", 100*time.Millisecond, "")
	reserve := flags.Duration("reserve", 100*time.Millisecond, "")
	renewed := flags.String("renewed", "", "")
	lost := flags.String("lost", "", "")
	onLost := flags.String("on-lost", string(Kill), "")
	leftover := flags.String("leftover", string(Wait), "")
	_ = flags.Parse(args)
	lease := &fileLease{ttl: *ttl, renewed: *renewed, gone: make(chan struct{})}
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
		Say: func(line string) { fmt.Fprintln(os.Stderr, "wrap: "+line) },
	}, signals)
	fmt.Fprintf(os.Stderr, "gone by %v\n", now())
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		return 125
	case out.Lost:
		return 123
	}
	signals.Follow()
	return out.Code
}

// idle is the end of a script for bash that waits for a signal. It starts no processes: bash, when it is signalled while it forks, now and then
// waits for ever for that child.
const idle = `while :; do read -rt 0.02 -u $idle; done`

// toIdle is the beginning of such a script. A signal that comes during a process substitution leaves bash looking for its end.
const toIdle = `exec {idle}<> <(:); `

// hear writes the signals that it gets into a file, until one is USR2. Bash could not do that, see idle.
func hear(file string) int {
	heard := make(chan os.Signal, 32)
	signal.Notify(heard, forwarded...)
	f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	for said := "ready"; err == nil; said = unix.SignalName((<-heard).(syscall.Signal)) {
		if _, err = fmt.Fprintln(f, said); said == "SIGUSR2" {
			return 3
		}
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// fileLease is renewed when somebody asks and some time has passed, as long as a file is there.
type fileLease struct {
	ttl     time.Duration
	renewed string
	until   instant
	gone    chan struct{}
}

func (l *fileLease) Remaining() time.Duration {
	if _, err := os.Stat(l.renewed); err == nil && l.until < now().add(l.ttl-20*time.Millisecond) {
		l.until = now().add(l.ttl)
	}
	return time.Duration(l.until - now())
}

func (l *fileLease) Lost() <-chan struct{} { return l.gone }
