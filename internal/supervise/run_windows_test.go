package supervise

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// These tests run on Windows. test/shipping/platforms runs them under Wine.

const modeVariable = "SUPERVISE_TEST_MODE"

func TestMain(m *testing.M) {
	mode := os.Getenv(modeVariable)
	// Otherwise a child would inherit the mode, and a wrapper would start wrappers forever.
	if err := os.Unsetenv(modeVariable); err != nil {
		panic(err)
	}
	switch mode {
	case "wrap":
		out, err := Run(options(time.Hour, "parent", os.Args[1]), Listen())
		fmt.Println(out, err)
	case "parent": // starts a child that can outlive it
		child := exec.Command(os.Args[0], os.Args[1])
		child.Env = append(os.Environ(), modeVariable+"=beat")
		if err := child.Start(); err != nil {
			panic(err)
		}
		if strings.HasSuffix(os.Args[1], "ends") {
			for b := []byte(nil); len(b) == 0; b, _ = os.ReadFile(os.Args[1]) {
				time.Sleep(10 * time.Millisecond)
			}
			os.Exit(7)
		}
		for ; ; time.Sleep(10 * time.Millisecond) {
			if _, err := os.Stat(os.Args[1] + ".stop"); err == nil {
				os.Exit(0)
			}
		}
	case "beat":
		signal.Notify(make(chan os.Signal, 1), os.Interrupt) // survives Ctrl-Break
		for file := create(os.Args[1]); ; time.Sleep(10 * time.Millisecond) {
			_, _ = file.WriteString(".")
		}
	case "exit":
		os.Exit(5)
	default:
		os.Exit(m.Run())
	}
}

func create(path string) *os.File {
	file, err := os.Create(path)
	if err != nil {
		panic(err)
	}
	return file
}

// until is a lease that is never renewed.
type until time.Time

func (u until) Remaining() time.Duration { return time.Until(time.Time(u)) }
func (until) Lost() <-chan struct{}      { return nil }
func (until) IsStopping() bool           { return false }

func options(ttl time.Duration, mode string, args ...string) *Options {
	self, err := os.Executable()
	if err != nil {
		panic(err)
	}
	return &Options{
		Argv: append([]string{self}, args...), Env: append(os.Environ(), modeVariable+"="+mode), Lease: until(time.Now().Add(ttl)),
		Grace: 200 * time.Millisecond, Reserve: 100 * time.Millisecond, Poll: 50 * time.Millisecond, OnLost: Kill, Leftover: Wait,
		Print: func(line string) { fmt.Fprintln(os.Stderr, line) },
	}
}

// newFile returns a temporary path. t.TempDir does not work under Wine 8.
func newFile(t *testing.T, name string) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "supervise-")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, name)
	t.Cleanup(func() { _, _ = os.Remove(file), os.Remove(dir) })
	return file
}

// beats waits for the first write to a file, and reports whether writes continue.
func beats(t *testing.T, file string) bool {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if b, _ := os.ReadFile(file); len(b) > 0 {
			break
		}
		if time.Now().After(end) {
			t.Error("nothing was started")
			return false
		}
	}
	before, _ := os.ReadFile(file)
	time.Sleep(time.Second)
	after, _ := os.ReadFile(file)
	return string(before) != string(after)
}

func TestExitCodeIsPassedThrough(t *testing.T) {
	out, err := Run(options(time.Hour, "exit"), Listen())
	if err != nil || out.Code != 5 || !out.Started || out.Lost {
		t.Errorf("%+v, %v", out, err)
	}
	o := options(time.Hour, "exit")
	o.Argv = []string{"no-such-command"}
	if out, err = Run(o, Listen()); err != nil || out.Code != notFound || out.Started {
		t.Errorf("without a command: %+v, %v", out, err)
	}
}

func TestEscapeArgMatchesGo(t *testing.T) {
	for _, arg := range []string{"", "a", "a b", "a\tb", `a\`, `a b\\`, `"`, `a\\"b\c`, `"a b"\`, "é$1"} {
		if got, want := escapeArg(arg), syscall.EscapeArg(arg); got != want {
			t.Errorf("%#q: got %#q, want %#q", arg, got, want)
		}
	}
}

func TestDeadline(t *testing.T) {
	out, err := Run(options(2*time.Second, "beat", newFile(t, "beat")), Listen())
	if err != nil || !out.Lost {
		t.Errorf("%+v, %v", out, err)
	}
}

func TestCommandIsNotStartedUnderAnExpiredLease(t *testing.T) {
	for _, onLost := range []OnLost{Kill, Signal, Warn} {
		o := options(0, "exit")
		o.OnLost = onLost
		if out, err := Run(o, Listen()); err != nil || !out.Lost || out.Started {
			t.Errorf("%s: %+v, %v", onLost, out, err)
		}
	}
}

// lostWhen is a lease that is lost when the channel is closed.
type lostWhen chan struct{}

func (lostWhen) Remaining() time.Duration { return time.Hour }
func (l lostWhen) Lost() <-chan struct{}  { return l }
func (lostWhen) IsStopping() bool         { return false }

func TestLostLeaseKillsTheProcessTree(t *testing.T) {
	file := newFile(t, "beat")
	o, lost := options(time.Hour, "parent", file), make(lostWhen)
	o.Lease = lost
	go func() {
		defer close(lost)
		if !beats(t, file) {
			t.Error("the child is not running")
		}
	}()
	out, err := Run(o, Listen())
	if err != nil || !out.Lost || beats(t, file) {
		t.Errorf("%+v, %v", out, err)
	}
}

// The command exits in the grace period, and its child does not.
func TestLeftoverDoesNotOutliveTheLease(t *testing.T) {
	file := newFile(t, "beat")
	t.Cleanup(func() { _ = os.Remove(file + ".stop") })
	o := options(7*time.Second, "parent", file)
	o.Leftover, o.Grace = Leave, 2*time.Second
	o.Print = func(string) { _ = create(file + ".stop").Close() } // Ctrl-Break needs a console
	out, err := Run(o, Listen())
	if err != nil || !out.Lost || beats(t, file) {
		t.Errorf("%+v, %v", out, err)
	}
}

func TestWhichSignalsStartTheGracePeriod(t *testing.T) {
	const second = instant(time.Second)
	for _, tt := range []struct {
		sig     os.Signal
		at      []instant // in seconds, like killAt
		killAt  instant
		notices int
	}{
		{os.Interrupt, []instant{1, 4, 7}, 0, 0},
		{os.Interrupt, []instant{1, 4, 5, 6}, 15, 1},
		{syscall.SIGTERM, []instant{1}, 11, 1},
	} {
		g := &guard{config: startConfig{Grace: 10 * time.Second}, print: &printer{lines: make(chan line, len(tt.at))}}
		for _, at := range tt.at {
			g.escalate(tt.sig, at*second)
		}
		if g.forceKillAt != tt.killAt*second || len(g.print.lines) != tt.notices {
			t.Errorf("%v at %d: got a kill at %v and %d notices", tt.sig, tt.at, g.forceKillAt, len(g.print.lines))
		}
	}
}

func TestRepeatedCtrlCKillsACommandThatSurvivesCtrlBreak(t *testing.T) {
	file, signals := newFile(t, "beat"), Listen()
	go func() {
		beats(t, file)
		for range 3 { // one to spare, if the machine stalls between two
			signals.c <- os.Interrupt
		}
	}()
	out, err := Run(options(2*time.Minute, "beat", file), signals)
	if err != nil || out.Code != killed || out.Lost {
		t.Errorf("%+v, %v", out, err)
	}
}

func TestLeftoverIsKilled(t *testing.T) {
	file := newFile(t, "ends")
	o := options(time.Hour, "parent", file)
	o.Leftover = End
	o.Grace = 3 * time.Second
	out, err := Run(o, Listen())
	if err != nil || out.Code != 7 || out.Lost || beats(t, file) {
		t.Errorf("%+v, %v", out, err)
	}
}

func TestKilledWrapperKillsTheProcessTree(t *testing.T) {
	file := newFile(t, "beat")
	wrapper := exec.Command(os.Args[0], file)
	wrapper.Env = append(os.Environ(), modeVariable+"=wrap")
	wrapper.Stdout, wrapper.Stderr = os.Stdout, os.Stderr // shows why it exited, if it does
	if err := wrapper.Start(); err != nil {
		t.Fatal(err)
	}
	works := beats(t, file)
	_ = wrapper.Process.Kill()
	_ = wrapper.Wait()
	if !works {
		t.Fatalf("the child is not running; the wrapper: %v", wrapper.ProcessState)
	}
	if beats(t, file) {
		t.Error("the command outlives its wrapper")
	}
}
