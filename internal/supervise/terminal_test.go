//go:build linux

package supervise

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// screen is the user's side of a pseudo-terminal.
type screen struct {
	t      *testing.T
	master *os.File
	shown  harness.Output
	cmd    *exec.Cmd
	done   chan struct{}
}

// onTerminal runs a command as a session leader on a new terminal.
func onTerminal(t *testing.T, dir string, argv ...string) *screen {
	t.Helper()
	master, slave, err := harness.Terminal()
	if err != nil {
		t.Skipf("there are no pseudo terminals here: %v", err)
	}
	s := &screen{t: t, master: master, done: make(chan struct{})}
	s.cmd = exec.Command(argv[0], argv[1:]...)
	s.cmd.Dir = dir
	s.cmd.Env = append(os.Environ(), "PS1=ready$ ", "TERM=dumb", "GORACE=atexit_sleep_ms=0", "HISTFILE=")
	s.cmd.Stdin, s.cmd.Stdout, s.cmd.Stderr = slave, slave, slave
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = slave.Close()
	go func() {
		b := make([]byte, 4096)
		for {
			n, err := master.Read(b)
			_, _ = s.shown.Write(b[:n])
			if err != nil {
				return // all processes have closed the terminal
			}
		}
	}()
	go func() { defer close(s.done); _ = s.cmd.Wait() }()
	t.Cleanup(func() {
		_ = master.Close() // sends SIGHUP
		_ = s.cmd.Process.Kill()
		<-s.done
		if t.Failed() {
			t.Logf("the terminal showed:\n%s", s.shown.String())
		}
	})
	return s
}

func (s *screen) typed(text string) {
	s.t.Helper()
	if _, err := s.master.WriteString(text); err != nil {
		s.t.Fatal(err)
	}
}

// shows waits until the terminal has shown text the given number of times.
func (s *screen) shows(text string, times int) {
	s.t.Helper()
	eventually(s.t, fmt.Sprintf("%q is shown %d times", text, times), func() bool { return strings.Count(s.shown.String(), text) >= times })
}

// underShell starts an interactive shell in the directory that wrapperFor creates.
func underShell(t *testing.T, script string, flags ...string) (*screen, string) {
	t.Helper()
	dir := wrapperFor(t, script, flags...)
	s := onTerminal(t, dir, "bash", "--norc", "--noprofile", "-i")
	s.shows("ready$ ", 1)
	return s, dir
}

// wrapperFor returns a directory with a program ./w that runs script under a wrapper.
func wrapperFor(t *testing.T, script string, flags ...string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"script": script,
		"w":      "#!/bin/sh\n" + modeVariable + "=wrap exec " + self + " " + strings.Join(flags, " ") + ` -- bash script "$@"` + "\n",
	} {
		if err := harness.WriteProgram(dir+"/"+name, text); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestCommandGetsTheTerminal(t *testing.T) {
	t.Parallel()
	s, _ := underShell(t, `read -p "name? " name; echo "<hello $name>"; stty -echo; stty echo; echo "<set>"`)
	s.typed("./w; echo \"<code=$?>\"\n")
	s.shows("name? ", 1)
	s.typed("Ada\n")
	s.shows("<hello Ada>", 1)
	s.shows("<set>", 1)
	s.shows("<code=0>", 1)
	// The shell has the terminal again.
	s.typed("read x; echo \"<again $x>\"\n")
	s.typed("text\n")
	s.shows("<again text>", 1)
}

func TestCtrlCReachesTheCommand(t *testing.T) {
	t.Parallel()
	s, _ := underShell(t, toIdle+`trap 'echo "<int>" >/dev/tty; exit 9' INT; echo "<up>" >/dev/tty; `+idle)
	// Ctrl-C also ends the rest of each pipeline.
	for i, line := range []string{"./w\n", "./w | cat\n", "true | ./w\n"} {
		s.shows("ready$ ", i+1)
		s.typed(line)
		s.shows("<up>", i+1)
		s.typed("\x03")
		s.shows("<int>", i+1)
		s.shows("gone by", i+1)
	}
}

func TestCtrlCIsReportedAsAStop(t *testing.T) {
	t.Parallel()
	s, _ := underShell(t, toIdle+`trap 'exit 0' INT; echo "<up>"; `+idle, "-report-stop")
	s.typed("./w; echo \"<code=$?>\"\n")
	s.shows("<up>", 1)
	s.typed("\x03")
	s.shows("gone by", 1)
	s.shows("ready$ ", 2)
	if !strings.Contains(s.shown.String(), "<code=130>") {
		t.Error("exit code 0 after Ctrl-C counts as a success")
	}
}

func TestCommandWhoseStopIsReportedCanPrompt(t *testing.T) {
	t.Parallel()
	const prompt = `read -s -p "password? " word; echo "<got $word>"`
	inner := wrapperFor(t, prompt)

	for name, script := range map[string]string{
		"itself":                   prompt,
		"under a nested wrapper":   "cd " + inner + "; exec ./w",
		"under a script's wrapper": "cd " + inner + "; ./w; exit",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, _ := underShell(t, script, "-report-stop")
			s.typed("./w; echo \"<code=$?>\"\n")
			s.shows("password? ", 1)
			s.typed("secret\n")
			s.shows("<got secret>", 1)
			s.shows("<code=0>", 1)
		})
	}
}

// In a pipeline, the command gets the terminal when it first reads from it.
func TestTerminalOnDemand(t *testing.T) {
	t.Parallel()
	s, _ := underShell(t, `read name </dev/tty; echo "<hello $name>"`)
	s.typed("true | ./w | cat; echo \"<code=${PIPESTATUS[1]}>\"\n")
	s.typed("Ada\n")
	s.shows("<hello Ada>", 1)
	s.shows("<code=0>", 1)
}

// The first read ensures that the command has the terminal and that no SIGCONT is pending.
func TestStopAndContinue(t *testing.T) {
	t.Parallel()
	s, _ := underShell(t, `read line; echo "<up>"; read line; echo "<read $line>"; exit 4`)
	s.typed("./w; echo \"<code=$?>\"\n")
	s.typed("first\n")
	s.shows("<up>", 1)
	s.typed("\x1a")
	s.shows("Stopped", 1)
	s.shows("ready$ ", 2)
	s.typed("echo \"<shell>\"\n")
	s.shows("<shell>", 2) // the echo of the input, and the output
	s.typed("fg; echo \"<code=$?>\"\n")
	s.shows("./w", 2)
	s.typed("text\n")
	s.shows("<read text>", 1)
	s.shows("<code=4>", 1)
}

// In a pipeline, both the wrapper and the guardian see the stop. The guardian's report arrives
// after the job was continued, and must be ignored.
func TestCtrlZStopsAPipelineOnce(t *testing.T) {
	t.Parallel()
	s, dir := underShell(t, `echo $$ > leader; echo "<up>"; until [ -e enough ]; do sleep 0.02; done; exit 4`)
	s.typed("./w | cat\n")
	s.shows("<up>", 1)
	s.typed("\x1a")
	s.shows("Stopped", 1)
	leader := s.pid(dir + "/leader")
	eventually(t, "the command is stopped", func() bool { p, err := readProcess(leader); return err == nil && p.state == 'T' })
	s.typed("fg\n")
	touch(t, dir+"/enough")
	s.shows("gone by", 1)
}

// Without a shell to continue them, Ctrl-Z stops neither the wrapper nor the command.
func TestCtrlZWithoutJobControl(t *testing.T) {
	t.Parallel()
	const script = `echo "<up>"; read line </dev/tty; echo "<read $line>"; read line </dev/tty; echo "<read $line>"`
	for name, argv := range map[string][]string{
		"alone":         {"./w"},
		"in a pipeline": {"bash", "-c", "./w | cat"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := onTerminal(t, wrapperFor(t, script), argv...)
			s.shows("<up>", 1)
			// The second time, the command certainly has the terminal.
			for _, text := range []string{"one", "two"} {
				s.typed("\x1a")
				s.typed(text + "\n")
				s.shows("<read "+text+">", 1)
			}
			s.shows("gone by", 1)
		})
	}
	for name, end := range map[string]string{"a child": "", "a child that stops late": "; kill -STOP $$"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := wrapperFor(t, `trap : TSTP; bash -c 'echo "<up>"; until [ -e enough ]; do sleep 0.02; done`+end+`'`)
			s := onTerminal(t, dir, "./w")
			s.shows("<up>", 1)
			s.typed("\x1a")
			s.shows("^Z", 1)
			touch(t, dir+"/enough")
			s.shows("gone by", 1)
		})
	}
	t.Run("waiting", func(t *testing.T) {
		t.Parallel()
		self, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		s := onTerminal(t, t.TempDir(), "env", modeVariable+"=await", self)
		s.shows("<waiting>", 1)
		s.typed("\x1a")
		s.shows("<key>", 1)
		s.typed("\x03")
		s.shows("<interrupted>", 1)
	})
}

// Ctrl-Z and Ctrl-C reach leftover processes, even those that ignore SIGINT or are in another
// session.
func TestTerminalSignalsReachLeftoverProcesses(t *testing.T) {
	t.Parallel()
	seen := fmt.Sprintf("sleep %f; ", 20*scanInterval.Seconds())
	s, dir := underShell(t, `sleep 300 & setsid sleep 300 & set -m; sleep 300 & echo $! > job; `+seen+`echo $$ > leader; echo "<up>"; exit 4`)
	s.typed("./w\n")
	s.shows("<up>", 1)
	leader, job := s.pid(dir+"/leader"), s.pid(dir+"/job")
	hasTerminal := func(group int) bool {
		front, err := unix.IoctlGetInt(int(s.master.Fd()), unix.TIOCGPGRP)
		return err != nil || front == group
	}
	eventually(t, "the command has exited and given up the terminal", func() bool {
		_, ended := readProcess(leader)
		return ended != nil && !hasTerminal(leader)
	})
	isStopped := func() bool { p, err := readProcess(job); return err == nil && p.state == 'T' }
	s.typed("\x1a")
	s.shows("Stopped", 1)
	if scanInterval == 0 { // without subreapers its group is orphaned, so the kernel does not stop it
		eventually(t, "the leftover process is stopped", isStopped)
	}
	s.typed("fg\n")
	eventually(t, "the leftover process continues", func() bool { return !isStopped() && !hasTerminal(s.cmd.Process.Pid) })
	s.typed("\x03")
	s.shows("gone by", 1)
	s.typed("echo \"<code=$?>\"\n")
	s.shows("<code=130>", 1)
}

// A shell aborts its script on Ctrl-C only if the foreground process died from the signal.
func TestInterruptEndsAScript(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		script string
		next   bool
	}{
		"ended by it":         {`echo "<up>"; exec sleep 300`, false},
		"had the terminal":    {`read -p "<up>" line </dev/tty`, false},
		"deals with it":       {toIdle + `trap 'exit 3' INT; echo "<up>"; ` + idle, true},
		"code as if ended by": {toIdle + `trap 'exit 130' INT; echo "<up>"; ` + idle, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := onTerminal(t, wrapperFor(t, tt.script), "bash", "-c", `./w; echo "<next>"`)
			s.shows("<up>", 1)
			s.typed("\x03")
			select {
			case <-s.done:
			case <-time.After(hangTimeout):
				t.Fatal("the script does not end")
			}
			if by := s.cmd.ProcessState.Sys().(syscall.WaitStatus); by.Signaled() == tt.next {
				t.Errorf("the script ended with %v", s.cmd.ProcessState)
			}
		})
	}
}

// SIGINT to a background job results in an exit code.
func TestInterruptByKill(t *testing.T) {
	t.Parallel()
	s, _ := underShell(t, `echo "<up>"; exec sleep 300`)
	s.typed("./w &\n")
	s.shows("<up>", 1)
	s.typed("kill -INT %1; wait; jobs\n")
	s.shows("Exit 130", 1)
}

// pid reads a PID that the command has written to a file.
func (s *screen) pid(file string) int {
	s.t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		s.t.Fatal(err)
	}
	return number(s.t, string(b))
}

// A background job that reads from the terminal is stopped until it is brought to the foreground.
func TestBackgroundJob(t *testing.T) {
	t.Parallel()
	s, _ := underShell(t, `echo "<up>"; read line; echo "<read $line>"`)
	s.typed("./w &\n")
	s.shows("<up>", 1)
	s.shows("wrap: stopped", 1)
	// The wrapper prints that before it stops, so the shell may not have noticed yet.
	for prompts := 3; !strings.Contains(s.shown.String(), "Stopped"); prompts++ {
		s.typed("jobs\n")
		s.shows("ready$ ", prompts)
	}
	s.typed("fg\n")
	s.typed("text\n")
	s.shows("<read text>", 1)
}

func TestStoppedJobLosesTheLease(t *testing.T) {
	t.Parallel()
	var s *screen
	var dir string
	stall.Repeat(t, shortTTL, func(ttl time.Duration) error {
		s, dir = underShell(t, `echo $$ > leader; read line; echo "<up>"; read line`, "-ttl "+ttl.String(), "-renewed renewed", "-grace 500ms")
		touch(t, dir+"/renewed")
		for _, step := range []struct{ typed, shown string }{{"./w\nfirst\n", "<up>"}, {"\x1a", "Stopped"}} {
			s.typed(step.typed)
			isDone := func() bool { return goneBy.MatchString(s.shown.String()) }
			eventually(t, step.shown+" is shown", func() bool { return isDone() || strings.Contains(s.shown.String(), step.shown) })
			if isDone() {
				return errors.New("the wrapper exited during the setup")
			}
		}
		return nil
	})
	leader := s.pid(dir + "/leader")
	eventually(t, "the command is terminated", func() bool { return !isRunning(leader) })
	s.typed("fg; echo \"<code=$?>\"\n")
	s.shows("<code=123>", 1)
}
