//go:build linux

package supervise

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// stubborn is a script whose processes resist termination: they ignore SIGTERM, leave the process
// group and the session, and lose their parents. Each writes its PID to a file. Parents exit only
// after $SEEN seconds, so that systems without subreapers have time to see their children.
const stubborn = `trap '' TERM INT HUP
(trap '' TERM; echo $BASHPID > member; while :; do sleep 0.05; done) &
setsid bash -c 'trap "" TERM; echo $$ > session; (setsid bash -c "trap \"\" TERM; echo \$\$ > orphan; while :; do sleep 0.05; done" & sleep $SEEN); while :; do sleep 0.05; done' &
echo $$ > leader
while :; do sleep 0.05; done`

// shortTTL is the first TTL of a lease that a test lets expire.
const shortTTL = 6 * time.Second

// startExpiring starts a wrapper under a short lease that is renewed until stopRenewing, and waits until
// its script has written the files. If the lease ends before that, it starts over with a longer TTL.
// prepare returns the wrapper, to which it must pass the flags.
func startExpiring(t *testing.T, prepare func(flags ...string) *wrapped, files ...string) (w *wrapped) {
	t.Helper()
	stall.Repeat(t, shortTTL, func(ttl time.Duration) error {
		w = prepare("-ttl", ttl.String(), "-renewed", "renewed")
		touch(t, w.file("renewed"))
		return w.start().awaitUnderLease(files...)
	})
	return w
}

// withScript returns an argument for startExpiring.
func withScript(t *testing.T, text string, flags ...string) func(...string) *wrapped {
	return func(lease ...string) *wrapped { return wrap(t, text, slices.Concat(flags, lease)...) }
}

// awaitUnderLease waits until the script has written the files, and fails if the wrapper is done first.
func (w *wrapped) awaitUnderLease(files ...string) error {
	w.t.Helper()
	isDone := func() bool { return goneBy.MatchString(w.stderr.String()) }
	for _, name := range files {
		eventually(w.t, name+" exists", func() bool { _, err := os.Stat(w.file(name)); return err == nil || isDone() })
	}
	if isDone() {
		return fmt.Errorf("the wrapper exited with %d during the setup", w.code())
	}
	return nil
}

func (w *wrapped) stopRenewing() {
	w.t.Helper()
	if err := os.Remove(w.file("renewed")); err != nil {
		w.t.Fatal(err)
	}
}

// stubbornFiles are the files that the stubborn script writes.
var stubbornFiles = []string{"leader", "member", "session", "orphan"}

// pids returns the PIDs of the stubborn script's processes.
func (w *wrapped) pids() map[string]int {
	pids := map[string]int{}
	for _, name := range stubbornFiles {
		pids[name] = number(w.t, w.await(name))
	}
	return pids
}

func (w *wrapped) assertAllDead(pids map[string]int) {
	w.t.Helper()
	for name, pid := range pids {
		if isRunning(pid) {
			w.t.Errorf("process %q is still running", name)
			_ = unix.Kill(pid, unix.SIGKILL)
		}
	}
}

func touch(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestDeadlineKillsAllDescendants(t *testing.T) {
	t.Parallel()
	w := startExpiring(t, withScript(t, stubborn, "-grace", "300ms"), stubbornFiles...)
	pids := w.pids()
	w.stopRenewing()
	if code := w.code(); code != 123 {
		t.Errorf("unexpected exit code %d", code)
	}
	w.assertAllDead(pids)
}

// A command that exits on SIGTERM is not killed, but the run still counts as lost.
func TestTermComesBeforeKill(t *testing.T) {
	t.Parallel()
	w := wrap(t, toIdle+`trap 'cat <&$DOUBLEDUTCH_LOST_FD > told; cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD > line; exit 0' TERM; `+idle,
		"-ttl", "500ms", "-grace", "60s").start()
	if code := w.code(); code != 123 {
		t.Errorf("unexpected exit code %d", code)
	}
	// Less than the grace period was left at the start.
	if _, err := os.Stat(w.file("told")); err == nil || !strings.Contains(w.stderr.String(), notStarted) {
		t.Error("the command was started")
	}
	stall.Repeat(t, 2*time.Second, func(untilTerm time.Duration) error {
		w = wrap(t, toIdle+`trap 'cat <&$DOUBLEDUTCH_LOST_FD > told; cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD > line; exit 0' TERM; echo > up; `+idle,
			"-ttl", (time.Hour + untilTerm).String(), "-grace", "1h").start()
		w.code()
		_, err := os.Stat(w.file("up")) // the trap was set in time
		return err
	})
	if code := w.code(); code != 123 || w.await("told") != "lost" {
		t.Errorf("unexpected exit code %d", code)
	}
	if line := w.await("line"); !regexp.MustCompile(`^lost \d{10}\.\d{9}$`).MatchString(line) {
		t.Errorf("got the deadline line %q", line)
	}
}

func TestCommandCanReadTheDeadline(t *testing.T) {
	t.Parallel()
	w := wrap(t, `cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD > first; until [ "$(cat first)" != "$(cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD)" ]; do sleep 0.01; done
cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD > second; cut -d ' ' -f 1 /proc/uptime > uptime`, "-renewed", "renewed", "-ttl", "1h")
	touch(t, w.file("renewed"))
	if code := w.start().code(); code != 0 {
		t.Errorf("unexpected exit code %d", code)
	}
	var first, second, uptime float64
	for name, into := range map[string]*float64{"first": &first, "second": &second, "uptime": &uptime} {
		if _, err := fmt.Sscanf(strings.TrimPrefix(w.await(name), "held "), "%f", into); err != nil {
			t.Fatal(err)
		}
	}
	// Uptime is truncated to hundredths.
	if second <= first || second <= uptime || second > uptime+3600.01 {
		t.Errorf("got the deadlines %f and %f at uptime %f", first, second, uptime)
	}
}

// The wrapper exits with 123 whether or not it has signalled the command, so only the script's trap
// shows a SIGTERM. A script that the policy must end never exits by itself.
func TestOnLostPolicies(t *testing.T) {
	t.Parallel()
	const awaitLoss = toIdle + `trap 'echo >terminated; exit 4' TERM
echo >up
read -r state <&$DOUBLEDUTCH_LOST_FD
echo "$state" >told
`
	const finish = "sleep 0.5; exit 6"

	for _, tt := range []struct {
		name       string
		onLost     OnLost
		isSudden   bool // the lease is reported lost, and does not reach its deadline
		afterLoss  string
		code       int
		terminated bool
	}{
		{"signal at the deadline", Signal, false, idle, 123, true},
		{"signal after a sudden loss", Signal, true, idle, 123, true},
		{"warn at the deadline", Warn, false, finish, 6, false},
		{"warn after a sudden loss", Warn, true, finish, 6, false},
		{"kill after a sudden loss", Kill, true, idle, 123, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			prepare := withScript(t, awaitLoss+tt.afterLoss, "-on-lost", string(tt.onLost), "-lost", "lost")
			var w *wrapped
			if tt.isSudden {
				w = prepare().start()
				w.await("up")
				touch(t, w.file("lost"))
			} else {
				w = startExpiring(t, prepare, "up")
				w.stopRenewing()
			}

			if code := w.code(); code != tt.code {
				t.Errorf("got exit code %d, want %d", code, tt.code)
			}
			if _, err := os.Stat(w.file("terminated")); (err == nil) != tt.terminated {
				t.Errorf("the command has received SIGTERM: %t, want %t", err == nil, tt.terminated)
			}
			if tt.onLost == Warn && w.await("told") != "lost" {
				t.Error("the command was not notified")
			}
		})
	}
}

// hasKeyFile reports whether the directory with the command's files exists.
func (w *wrapped) hasKeyFile() bool {
	dirs, _ := filepath.Glob(w.file("doubledutch-run-*"))
	return len(dirs) > 0
}

// The wrapper is killed as soon as the key file appears, which is before the command has started.
func TestWrapperKilledAtStartupLeavesNoKeyFile(t *testing.T) {
	t.Parallel()
	w := wrap(t, "exec sleep 300").start()
	for end := time.Now().Add(hangTimeout); !w.hasKeyFile(); {
		if time.Now().After(end) {
			t.Fatal("the key file was never created")
		}
	}
	_ = w.cmd.Process.Kill()
	eventually(t, "the key file is removed", func() bool { return !w.hasKeyFile() })
}

func TestKeyFileExistsOnlyWhileTheCommandRuns(t *testing.T) {
	t.Parallel()
	w := wrap(t, `cat "$KEY_FILE"; stat -c ' %a' "$KEY_FILE" "${KEY_FILE%/*}"`).start()
	if code := w.code(); code != 0 || w.out.String() != "secret 600\n 700\n" || w.hasKeyFile() {
		t.Errorf("got exit code %d, output %q and key file %t", code, w.out.String(), w.hasKeyFile())
	}
}

func TestKilledWrapperLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	w := wrap(t, stubborn, "-grace", "200ms").start()
	pids := w.pids()
	_ = w.cmd.Process.Kill()
	eventually(t, "the key file is removed", func() bool { return !w.hasKeyFile() })
	eventually(t, "all processes have exited", func() bool {
		for _, pid := range pids {
			if isRunning(pid) {
				return false
			}
		}
		return true
	})
}

func TestKeyFileRemovedBeforeWrapperReadsFinalReport(t *testing.T) {
	t.Parallel()
	w := wrap(t, "echo $$ > leader; exec sleep 300").start()
	leader := number(t, w.await("leader"))
	guardian := w.guardian(leader)
	_ = w.cmd.Process.Signal(unix.SIGSTOP)
	_ = unix.Kill(leader, unix.SIGKILL)
	eventually(t, "the guardian has ended", func() bool { return !isRunning(guardian) })
	_ = w.cmd.Process.Kill()
	if w.hasKeyFile() {
		t.Error("the key file was not removed")
	}
}

// The guardian enforces the deadline, and the wrapper learns of it when it continues.
func TestStoppedWrapper(t *testing.T) {
	t.Parallel()
	w := startExpiring(t, withScript(t, stubborn), stubbornFiles...)
	pids := w.pids()
	_ = w.cmd.Process.Signal(unix.SIGSTOP)
	eventually(t, "all processes have exited", func() bool {
		for _, pid := range pids {
			if isRunning(pid) {
				return false
			}
		}
		return true
	})
	_ = w.cmd.Process.Signal(unix.SIGCONT)
	if code := w.code(); code != 123 {
		t.Errorf("unexpected exit code %d", code)
	}
}

// The grace period and the reserve are both longer than the new TTL, and must not end a command whose
// lease is still renewed.
func TestStoppedWrapperAfterTheTTLWasShortened(t *testing.T) {
	t.Parallel()
	const script = `echo $$ > leader; deadline() { cut -d ' ' -f 2 /dev/fd/$DOUBLEDUTCH_EXPIRES_FD; }
first=$(deadline); printf $NEW_TTL > ttl.part; mv ttl.part ttl
until now=$(deadline); [ "${now%.*}" -lt "${first%.*}" ]; do sleep 0.05; done
sleep 0.3; echo > followed; while :; do sleep 0.05; done`

	var w *wrapped
	stall.Repeat(t, shortTTL, func(ttl time.Duration) error {
		w = wrap(t, "NEW_TTL="+ttl.String()+"; "+script,
			"-grace", "10m", "-reserve", "5m", "-renewed", "renewed", "-new-ttl", "ttl")
		touch(t, w.file("renewed"))
		return w.start().awaitUnderLease("followed")
	})
	pid := number(t, w.await("leader"))

	_ = w.cmd.Process.Signal(unix.SIGSTOP)
	eventually(t, "the command has exited", func() bool { return !isRunning(pid) })
	_ = w.cmd.Process.Signal(unix.SIGCONT)

	w.wantLost("cannot renew the lease")
}

// guardian returns the PID of the process between the wrapper and the command.
func (w *wrapped) guardian(leader int) int {
	w.t.Helper()
	p, err := readProcess(leader)
	if err != nil {
		w.t.Fatal(err)
	}
	return p.parent
}

// The wrapper kills the remaining processes before it returns.
func TestKilledGuardian(t *testing.T) {
	t.Parallel()
	w := wrap(t, stubborn).start()
	pids := w.pids()
	_ = unix.Kill(w.guardian(pids["leader"]), unix.SIGKILL)
	if code := w.code(); code != 125 || !strings.Contains(w.stderr.String(), "the guardian") {
		t.Errorf("unexpected exit code %d", code)
	}
	if w.hasKeyFile() {
		t.Error("the key file was not removed")
	}
	w.assertAllDead(pids)
}

// If a shell with children execs the wrapper, the wrapper inherits children that are not the
// command's.
func TestInheritedChildrenAreSpared(t *testing.T) {
	t.Parallel()
	w := wrap(t, "")
	inner := `sleep 300 & echo $! > inherited; exec /proc/self/exe.link -- bash -c 'echo $$ > leader; sleep 300'`
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	w.cmd.Path, w.cmd.Args = "/bin/bash", []string{"bash", "-c", strings.ReplaceAll(inner, "/proc/self/exe.link", self)}
	w.cmd.WaitDelay = time.Millisecond // the spared child keeps the output open
	w.start()
	inherited := number(t, w.await("inherited"))
	defer func() { _ = unix.Kill(inherited, unix.SIGKILL) }()
	_ = unix.Kill(w.guardian(number(t, w.await("leader"))), unix.SIGKILL)
	if code := w.code(); code != 125 || !isRunning(inherited) {
		t.Errorf("got exit code %d; inherited child running: %v", code, isRunning(inherited))
	}
}

// After the command has exited, signals go to its leftover processes, even in other sessions.
func TestSignalsReachLeftoverProcesses(t *testing.T) {
	t.Parallel()
	w := wrap(t, `setsid bash -c 'echo $$ > away; exec sleep 300' & until [ -s away ]; do sleep 0.01; done; sleep $SEEN; echo $$ > leader; exit 5`).start()
	away, leader := number(t, w.await("away")), number(t, w.await("leader"))
	eventually(t, "the command has exited", func() bool { _, err := readProcess(leader); return err != nil })
	_ = w.cmd.Process.Signal(unix.SIGTERM)
	if code := w.code(); code != 5 || isRunning(away) {
		t.Errorf("unexpected exit code %d", code)
	}
}

// At the deadline, the wrapper kills the command's processes and the guardian.
func TestStoppedGuardian(t *testing.T) {
	t.Parallel()
	w := startExpiring(t, withScript(t, stubborn, "-reserve", "1s"), stubbornFiles...)
	pids := w.pids()
	_ = unix.Kill(w.guardian(pids["leader"]), unix.SIGSTOP)
	w.stopRenewing()
	if code := w.code(); code != 123 {
		t.Errorf("unexpected exit code %d", code)
	}
	w.assertAllDead(pids)
}

// The wrapper is killed while it is doing a stopped guardian's work. The guardian finishes the job
// when it continues.
func TestWrapperKilledDuringTakeOver(t *testing.T) {
	t.Parallel()
	if scanInterval > 0 {
		t.Skip("without subreapers, a guardian that is stopped early has not seen the descendants")
	}
	w := wrap(t, stubborn, "-lost", "lost", "-reserve", "1s")
	pids := w.start().pids()
	guardian := w.guardian(pids["leader"])
	_ = unix.Kill(guardian, unix.SIGSTOP)
	touch(t, w.file("lost"))
	for end := time.Now().Add(hangTimeout); isRunning(pids["leader"]) && time.Now().Before(end); {
		time.Sleep(100 * time.Microsecond)
	}
	_ = w.cmd.Process.Kill()
	_ = unix.Kill(guardian, unix.SIGCONT)
	defer w.assertAllDead(pids) // cleans up even after a failure
	eventually(t, "all processes have exited", func() bool { return !slices.ContainsFunc(slices.Collect(maps.Values(pids)), isRunning) })
}

// An outer guardian adopts the stopped guardian, as the init process of a container would.
func TestWrapperKilledWhileGuardianIsStopped(t *testing.T) {
	t.Parallel()
	if scanInterval > 0 {
		t.Skip("without subreapers, the outer guardian cannot adopt the inner one")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	w := wrap(t, modeVariable+"=wrap "+self+` -- bash -c 'echo $$ > leader; exec sleep 300'; exit 9`).start()
	guardian := w.guardian(number(t, w.await("leader")))
	_ = unix.Kill(guardian, unix.SIGSTOP)
	_ = unix.Kill(w.guardian(guardian), unix.SIGKILL)
	if code := w.code(); code != 9 {
		t.Errorf("unexpected exit code %d", code)
	}
}

// A guardian that was stopped must read the newer deadlines before it checks the clock.
func TestResumedGuardianHonoursRenewals(t *testing.T) {
	t.Parallel()
	stall.RepeatIfStalled(t, shortTTL, func(ttl time.Duration) error {
		w := wrap(t, `echo $$ > leader; until [ -e enough ]; do sleep 0.02; done; exit 9`, "-ttl", ttl.String(), "-renewed", "renewed", "-grace", "10ms")
		touch(t, w.file("renewed"))
		if err := w.start().awaitUnderLease("leader"); err != nil {
			return err
		}
		guardian := w.guardian(number(t, w.await("leader")))
		_ = unix.Kill(guardian, unix.SIGSTOP)
		time.Sleep(ttl + 200*time.Millisecond) // until its last known deadline has certainly passed
		_ = unix.Kill(guardian, unix.SIGCONT)
		touch(t, w.file("enough"))
		if code := w.code(); code != 9 {
			return fmt.Errorf("unexpected exit code %d", code)
		}
		return nil
	})
}

// The processes fork and exit faster than they can be listed.
func TestRapidForkingCannotEscape(t *testing.T) {
	t.Parallel()
	if scanInterval > 0 {
		t.Skip("without subreapers, a process can escape this way")
	}
	w := wrap(t, `trap '' TERM; hop() { echo $BASHPID > here; sleep 0.01; ( hop & ) ; exit; }; ( hop & ); echo > up; sleep 300`,
		"-lost", "lost")
	w.start().await("up")
	w.await("here")
	touch(t, w.file("lost"))
	if code := w.code(); code != 123 {
		t.Errorf("unexpected exit code %d", code)
	}
	gone := w.whenGone()
	info, err := os.Stat(w.file("here"))
	if err != nil {
		t.Fatal(err)
	}
	last := now() - instant(time.Since(info.ModTime()))
	if last > gone {
		t.Errorf("a process was alive %v after Run returned", time.Duration(last-gone))
	}
}
