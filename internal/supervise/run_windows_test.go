package supervise

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// These tests run on Windows, and elsewhere under Wine: test/platforms does that.

const modeVariable = "SUPERVISE_TEST_MODE"

func TestMain(m *testing.M) {
	mode := os.Getenv(modeVariable)
	// Or a child would have the variable twice, and a wrapper would start one wrapper after the other.
	if err := os.Unsetenv(modeVariable); err != nil {
		panic(err)
	}
	switch mode {
	case "wrap":
		out, err := Run(options(time.Hour, "parent", os.Args[1]), Listen())
		fmt.Println(out, err)
	case "parent": // its child goes on without it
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
		time.Sleep(time.Hour)
	case "beat":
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

// until is a lease that nobody renews.
type until time.Time

func (u until) Remaining() time.Duration { return time.Until(time.Time(u)) }
func (until) Lost() <-chan struct{}      { return nil }

func options(ttl time.Duration, mode string, args ...string) *Options {
	self, err := os.Executable()
	if err != nil {
		panic(err)
	}
	return &Options{
		Argv: append([]string{self}, args...), Env: append(os.Environ(), modeVariable+"="+mode), Lease: until(time.Now().Add(ttl)),
		Grace: 200 * time.Millisecond, Reserve: 100 * time.Millisecond, Poll: 50 * time.Millisecond, OnLost: Kill, Leftover: Wait,
		Say: func(line string) { fmt.Fprintln(os.Stderr, line) },
	}
}

// newFile is the path of a file that is removed in the end. (Wine 8 cannot do what t.TempDir does.)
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

// beats tells whether a file is written to; it waits for the first time.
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

func TestCodeIsTheCommands(t *testing.T) {
	out, err := Run(options(time.Hour, "exit"), Listen())
	if err != nil || out.Code != 5 || !out.Begun || out.Lost {
		t.Errorf("%+v, %v", out, err)
	}
	o := options(time.Hour, "exit")
	o.Argv = []string{"no-such-command"}
	if out, err = Run(o, Listen()); err != nil || out.Code != notFound || out.Begun {
		t.Errorf("without a command: %+v, %v", out, err)
	}
}

func TestDeadline(t *testing.T) {
	out, err := Run(options(2*time.Second, "beat", newFile(t, "beat")), Listen())
	if err != nil || !out.Lost {
		t.Errorf("%+v, %v", out, err)
	}
}

// lostWhen is a lease that is lost when a channel is closed.
type lostWhen chan struct{}

func (lostWhen) Remaining() time.Duration { return time.Hour }
func (l lostWhen) Lost() <-chan struct{}  { return l }

func TestLostLeaseEndsTheWholeTree(t *testing.T) {
	file := newFile(t, "beat")
	o, lost := options(time.Hour, "parent", file), make(lostWhen)
	o.Lease = lost
	go func() {
		defer close(lost)
		if !beats(t, file) {
			t.Error("it does not work")
		}
	}()
	out, err := Run(o, Listen())
	if err != nil || !out.Lost || beats(t, file) {
		t.Errorf("%+v, %v", out, err)
	}
}

func TestLeftoverIsEnded(t *testing.T) {
	file := newFile(t, "ends")
	o := options(time.Hour, "parent", file)
	o.Leftover = End
	o.Grace = 3 * time.Second
	out, err := Run(o, Listen())
	if err != nil || out.Code != 7 || out.Lost || beats(t, file) {
		t.Errorf("%+v, %v", out, err)
	}
}

func TestKilledWrapperTakesTheTreeAlong(t *testing.T) {
	file := newFile(t, "beat")
	wrapper := exec.Command(os.Args[0], file)
	wrapper.Env = append(os.Environ(), modeVariable+"=wrap")
	wrapper.Stdout, wrapper.Stderr = os.Stdout, os.Stderr // for why it has ended, if it has
	if err := wrapper.Start(); err != nil {
		t.Fatal(err)
	}
	works := beats(t, file)
	_ = wrapper.Process.Kill()
	_ = wrapper.Wait()
	if !works {
		t.Fatalf("it does not work; the wrapper: %v", wrapper.ProcessState)
	}
	if beats(t, file) {
		t.Error("the command outlives its wrapper")
	}
}
