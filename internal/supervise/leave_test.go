//go:build linux

package supervise

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// These tests cover the limits of the rules for Leave, also with the build tag "plain". test/run has
// the table of all kinds of processes and all ways to end.
//
// A process outside the command's group is one of two things. A step is work for which the command
// was waiting, and keeps the lock if a signal cuts the command short. A daemon may outlive the lock.
// In the trees below, a star marks the leader of a new session, and quotes mark the file that has a
// process's PID.

// work is a command that ignores SIGTERM, and writes its PID to the file that its argument names.
const work = `bash -c 'trap "" TERM; echo $$ >$0; exec sleep 300 >/dev/null 2>&1'`

// leave starts a wrapper with the policy Leave. The script runs setup, which must start work under
// the name "work". It exits with code once the file "end" exists.
func leave(t *testing.T, setup string, code int, flags ...string) (w *wrapped, pid int) {
	t.Helper()
	w = wrap(t, leaveScript(setup, code), append(flags, "-leftover", "leave")...)
	return w, w.startWork()
}

func leaveScript(setup string, code int) string {
	return toIdle + setup + fmt.Sprintf(`
until [ -s work ]; do sleep 0.01; done; sleep $SEEN; echo >ready
until [ -e end ]; do read -rt 0.02 -u $idle; done; exit %d`, code)
}

// startWork starts a leaveScript, and returns the PID of its work.
func (w *wrapped) startWork() int {
	w.t.Helper()
	w.start().await("ready")
	return w.pidOf("work")
}

// pidOf returns the PID in a file. The process is killed at the end of the test.
func (w *wrapped) pidOf(file string) int {
	w.t.Helper()
	p, err := readProcess(number(w.t, w.await(file)))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = signalProcess(p, unix.SIGKILL) })
	return p.pid
}

// wantWait requires that the wrapper says that it waits for pid alone, and exits with code after it.
func (w *wrapped) wantWait(pid, code int) {
	w.t.Helper()
	eventually(w.t, "the wrapper warns or exits", func() bool {
		return strings.Contains(w.stderr.String(), "waiting for") || goneBy.MatchString(w.stderr.String())
	})
	if !strings.HasSuffix(w.stderr.String(), fmt.Sprintf("(see --leftover): %d\n", pid)) {
		w.t.Fatalf("the wrapper does not wait for just process %d", pid)
	}
	_ = unix.Kill(pid, unix.SIGKILL)
	if got := w.code(); got != code {
		w.t.Errorf("got exit code %d, want %d", got, code)
	}
}

// wantLeft requires that the wrapper exits with code, and leaves pid running.
func (w *wrapped) wantLeft(pid, code int) {
	w.t.Helper()
	if got := w.code(); got != code || !isRunning(pid) {
		w.t.Errorf("got exit code %d, want %d; process %d is running: %v", got, code, pid, isRunning(pid))
	}
}

const inOwnGroup = "set -m; " + work + " work & set +m; disown"

func TestLeaveWaitsForStepsOnlyAfterTheExitCodeOfASignal(t *testing.T) {
	t.Parallel()
	for code, waits := range map[int]bool{128: false, 129: true, 254: true, 255: false} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			t.Parallel()
			w, pid := leave(t, inOwnGroup, code)
			if touch(t, w.file("end")); waits {
				w.wantWait(pid, code)
			} else {
				w.wantLeft(pid, code)
			}
		})
	}
}

// The command handles the signal and exits with 0, so only the wrapper knows that it was cut short.
func TestLeaveWaitsForStepsOnlyAfterATerminationSignal(t *testing.T) {
	t.Parallel()
	for sig, waits := range map[unix.Signal]bool{unix.SIGTERM: true, unix.SIGUSR1: false, unix.SIGWINCH: false} {
		t.Run(unix.SignalName(sig), func(t *testing.T) {
			t.Parallel()
			w, pid := leave(t, fmt.Sprintf("%s; trap 'exit 0' %d", inOwnGroup, sig), 1)
			if _ = w.cmd.Process.Signal(sig); waits {
				w.wantWait(pid, 0)
			} else {
				w.wantLeft(pid, 0)
			}
		})
	}
}

// A service manager signals the command directly, even if the wrapper holds its own signal back.
func TestLeaveWaitsForStepsAfterASignalThatIsHeldBack(t *testing.T) {
	t.Parallel()
	w, pid := leave(t, inOwnGroup+"; trap 'exit 0' USR1", 1, "-stop-wait", "1h")

	_ = w.cmd.Process.Signal(unix.SIGTERM)
	eventually(t, "the wrapper holds the signal back", func() bool { return strings.Contains(w.stderr.String(), "to finish") })
	_ = w.cmd.Process.Signal(unix.SIGUSR1)

	w.wantWait(pid, 0)
}

// Like su, the command passes SIGTERM on to the leader of a session, but not to the leader's child.
//
//	command
//	├── * "leader"      a daemon, because it leads its session
//	├── * bash          exits before the signal
//	│   └── "forked"    a daemon, because its leader was already gone
//	└── * bash          dies with the command
//	    └── "work"      the step
func TestLeaveTellsAStepFromADaemonByItsSessionLeader(t *testing.T) {
	t.Parallel()
	const setup = `setsid ` + work + ` leader &
disown
(
	setsid bash -c '"$@" & sleep $SEEN' - ` + work + ` forked &
	wait
)
setsid bash -c '"$@" & wait' - ` + work + ` work &
trap "kill $!; wait $!; exit 3" TERM`

	w, step := leave(t, setup, 0)
	daemons := []int{w.pidOf("leader"), w.pidOf("forked")}
	_ = w.cmd.Process.Signal(unix.SIGTERM)
	w.wantWait(step, 3)
	for _, pid := range daemons {
		w.wantLeft(pid, 3)
	}
}

// su kills the leader and exits at once, so the leader can still be listed. Here it stays listed, because
// its parent is a daemon that never reaps it.
//
//	command
//	└── * "parent"        a daemon
//	    └── * "leader"    becomes a zombie when the command kills it
//	        └── "work"    the step
func TestLeaveWaitsForAStepWhoseLeaderIsKilledButNotGone(t *testing.T) {
	t.Parallel()
	// Each shell starts its arguments in the background. The trap must not read a file; see idle.
	const (
		parent = `bash -c 'echo $$ >parent; "$@" & exec sleep 300 >/dev/null 2>&1' -`
		leader = `bash -c 'echo $$ >leader; "$@" & wait' -`
		setup  = `setsid ` + parent + ` setsid ` + leader + ` ` + work + ` work &
disown
until [ -s leader ]; do sleep 0.01; done
trap "kill -KILL $(<leader); exit 3" TERM`
	)

	w, step := leave(t, setup, 0)
	w.pidOf("parent")
	_ = w.cmd.Process.Signal(unix.SIGTERM)
	w.wantWait(step, 3)
}

// As after Python's Popen("./server &", shell=True, start_new_session=True), whose shell stays a zombie.
//
//	command "ready"     becomes sleep, which reaps no child
//	└── * "leader"      exits by itself before the signal
//	    └── "work"      a daemon
func TestLeaveReleasesBesideADaemonWhoseLeaderWasNeverReaped(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for name, exit := range map[string]string{"one thread": "exit", "several threads": modeVariable + "=exit-in-thread exec " + self} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script := `setsid bash -c '
	echo $$ >leader
	"$@" &
	until [ -e end ]; do sleep 0.01; done
	sleep $SEEN
	` + exit + `
' - ` + work + ` work &
echo $$ >ready
exec sleep 300`

			w := wrap(t, script, "-leftover", "leave")
			daemon := w.startWork()
			leader := w.pidOf("leader")
			w.awaitSleep(w.pidOf("ready"))
			touch(t, w.file("end"))
			eventually(t, "the leader has exited", func() bool { return !isRunning(leader) })
			_ = w.cmd.Process.Signal(unix.SIGTERM)
			w.wantLeft(daemon, 128+int(unix.SIGTERM))
		})
	}
}

// As when all processes are signalled at once, and su has yet to reap its shell.
//
//	command "ready"     becomes sleep, which reaps no child
//	└── * "leader"      is killed before the signal
//	    └── "work"      the step
func TestLeaveWaitsForAStepWhoseLeaderWasKilledBeforeTheCommand(t *testing.T) {
	t.Parallel()
	if scanInterval > 0 {
		t.Skip("a scan lists no zombies")
	}
	for name, isOtherUser := range map[string]bool{"same user": false, "other user, whom the wrapper may not trace": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leader := "sleep 300"
			if isOtherUser {
				leader = "setpriv --reuid 65534 " + leader
			}
			script := `setsid bash -c '
	echo $$ >leader
	"$@" &
	exec ` + leader + `
' - ` + work + ` work &
until [ -s work ]; do sleep 0.01; done
echo $$ >ready
exec sleep 300`

			w := wrap(t, script, "-leftover", "leave")
			if isOtherUser {
				w.dropCapability("sys_ptrace") // as Docker does
			}
			step := w.startWork()
			pid := w.pidOf("leader")
			w.awaitSleep(pid)
			w.awaitSleep(w.pidOf("ready"))
			_ = unix.Kill(pid, unix.SIGKILL)
			eventually(t, "the leader has exited", func() bool { return !isRunning(pid) })
			_ = w.cmd.Process.Signal(unix.SIGTERM)
			w.wantWait(step, 128+int(unix.SIGTERM))
		})
	}
}

// dropCapability makes the wrapper start as root without one capability, or skips the test.
func (w *wrapped) dropCapability(name string) {
	w.t.Helper()
	if os.Geteuid() != 0 {
		w.t.Skip("only root can start a process of another user")
	}
	setpriv := prereq.Tool(w.t, "setpriv")
	self, err := os.Executable()
	if err != nil {
		w.t.Fatal(err)
	}
	w.cmd.Path, w.cmd.Args = setpriv, append([]string{setpriv, "--bounding-set", "-" + name, self}, w.cmd.Args[1:]...)
}

// awaitSleep waits until a shell has replaced itself with sleep, which reaps no children.
func (w *wrapped) awaitSleep(pid int) {
	w.t.Helper()
	eventually(w.t, "the shell has become sleep", func() bool {
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
		return string(name) == "sleep\n"
	})
}

// A command that handles a broadcast SIGTERM can exit before the wrapper has reported that signal.
func TestLeaveAllowsTimeForTheReportOfABroadcast(t *testing.T) {
	t.Parallel()
	w, pid := leave(t, inOwnGroup, 0)
	earliest := now().add(broadcastWait)
	touch(t, w.file("end"))
	if w.wantLeft(pid, 0); w.whenGone() < earliest {
		t.Errorf("the wrapper left a possible step %v too early", time.Duration(earliest-w.whenGone()))
	}
}

// As when a terminal hangs up, the command exits while the wrapper's signal is pending. SIGWINCH, which
// is forwarded without a delay, makes it do so.
func TestLeaveSparesADaemonFromASignalThatWasMeantForTheCommand(t *testing.T) {
	t.Parallel()
	w, step := leave(t, "setsid bash -c 'echo $$ >daemon; exec sleep 300' >/dev/null 2>&1 & disown; "+inOwnGroup+"; trap : TERM; trap 'exit 3' WINCH", 0)
	daemon := w.pidOf("daemon")
	_ = w.cmd.Process.Signal(unix.SIGTERM)
	_ = w.cmd.Process.Signal(unix.SIGWINCH)
	w.wantWait(step, 3)
	w.wantLeft(daemon, 3)
}

// No SIGKILL follows under the policy Signal, so a wait for a daemon would never end.
func TestLeaveSparesADaemonFromTheDeadlineOnlyWithoutSIGKILL(t *testing.T) {
	t.Parallel()
	for policy, survives := range map[OnLost]bool{Kill: false, Signal: true} {
		t.Run(string(policy), func(t *testing.T) {
			t.Parallel()
			script := leaveScript("setsid "+work+" work &", 0)
			w := startExpiring(t, withScript(t, script, "-leftover", "leave", "-grace", "1s", "-on-lost", string(policy)), "ready")
			pid := w.pidOf("work")
			w.stopRenewing()
			if code := w.code(); code != 123 || isRunning(pid) != survives {
				t.Errorf("got exit code %d; the daemon is running: %v", code, isRunning(pid))
			}
		})
	}
}

// As after "sudo nginx". The wrapper lacks CAP_KILL, and the daemon belongs to another user.
func TestLostLeaseDoesNotWaitForADaemonThatCannotBeKilled(t *testing.T) {
	t.Parallel()
	script := leaveScript(`setsid setpriv --reuid 65534 sleep 300 >/dev/null 2>&1 & echo $! >daemon; disown
until grep -q '^Uid:.65534' /proc/$!/status; do sleep 0.01; done; `+inOwnGroup, 0)
	for _, killer := range []string{"guardian", "wrapper"} {
		t.Run("the "+killer+" kills", func(t *testing.T) {
			t.Parallel()
			w := startExpiring(t, func(lease ...string) *wrapped {
				w := wrap(t, "echo $$ >leader; "+script, append(lease, "-leftover", "leave", "-grace", "1s", "-reserve", "1s")...)
				w.dropCapability("kill")
				return w
			}, "ready")
			step, daemon := w.pidOf("work"), w.pidOf("daemon")
			if killer == "wrapper" {
				_ = unix.Kill(w.guardian(w.pidOf("leader")), unix.SIGSTOP)
			}
			w.stopRenewing()
			w.wantLeft(daemon, 123)
			w.assertAllDead(map[string]int{"step": step})
		})
	}
}
