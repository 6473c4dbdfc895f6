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
)

// stubborn is a script whose processes want to stay: they ignore TERM, leave the group and the session, and lose their parents. Each
// writes its process id to a file. Parents end after SEEN seconds: where there are no subreapers, a process has to be seen before.
const stubborn = `trap '' TERM INT HUP
(trap '' TERM; echo $BASHPID > member; while :; do sleep 0.05; done) &
setsid bash -c 'trap "" TERM; echo $$ > session; (setsid bash -c "trap \"\" TERM; echo \$\$ > orphan; while :; do sleep 0.05; done" & sleep $SEEN); while :; do sleep 0.05; done' &
echo $$ > leader
while :; do sleep 0.05; done`

// aWhile is how long a lease lasts that is to end in a test. On a busy machine, the command needs some of it to begin.
const aWhile = "6s"

// pids are those of a stubborn command.
func (w *wrapped) pids() map[string]int {
	pids := map[string]int{}
	for _, name := range []string{"leader", "member", "session", "orphan"} {
		pids[name] = number(w.t, w.await(name))
	}
	return pids
}

func (w *wrapped) nothingIsLeft(pids map[string]int) {
	w.t.Helper()
	for name, pid := range pids {
		if isThere(pid) {
			w.t.Errorf("%s is still there", name)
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

// A lease that is not renewed any more takes everything with it, the stubborn too.
func TestDeadlineKillsAll(t *testing.T) {
	t.Parallel()
	w := wrap(t, stubborn, "-ttl", aWhile, "-renewed", "renewed", "-grace", "300ms")
	touch(t, w.file("renewed"))
	pids := w.start().pids()
	if err := os.Remove(w.file("renewed")); err != nil {
		t.Fatal(err)
	}
	if code := w.code(); code != 123 {
		t.Errorf("ended with %d", code)
	}
	w.nothingIsLeft(pids)
}

// Who reacts to TERM is not killed, but its lease was lost all the same.
func TestTermComesBeforeKill(t *testing.T) {
	t.Parallel()
	w := wrap(t, toIdle+`trap 'cat <&$DOUBLEDUTCH_LOST_FD > told; cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD > line; exit 0' TERM; `+idle,
		"-ttl", "500ms", "-grace", "60s").start()
	if code := w.code(); code != 123 {
		t.Errorf("ended with %d", code)
	}
	// It began when there was less than the grace left.
	if _, err := os.Stat(w.file("told")); err == nil || !strings.Contains(w.stderr.String(), "before the command could begin") {
		t.Error("it was begun")
	}
	w = wrap(t, toIdle+`trap 'cat <&$DOUBLEDUTCH_LOST_FD > told; cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD > line; exit 0' TERM; echo > up; `+idle,
		"-ttl", "62s", "-grace", "60s").start()
	if code := w.code(); code != 123 || w.await("told") != "lost" {
		t.Errorf("ended with %d", code)
	}
	if line := w.await("line"); !regexp.MustCompile(`^lost \d{10}\.\d{9}$`).MatchString(line) {
		t.Errorf("the deadline is told as %q", line)
	}
}

// On a busy machine, the guardian may be too slow to begin before the lease ends. Somebody has to say why nothing was done.
func TestNoTimeForTheGuardian(t *testing.T) {
	t.Parallel()
	w := wrap(t, "echo > up", "-ttl", "1ms").start()
	if code := w.code(); code != 123 || !strings.Contains(w.stderr.String(), "before the command could begin") {
		t.Errorf("ended with %d", code)
	}
	if _, err := os.Stat(w.file("up")); err == nil {
		t.Error("it was begun")
	}
}

func TestDeadlineIsTold(t *testing.T) {
	t.Parallel()
	w := wrap(t, `cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD > first; until [ "$(cat first)" != "$(cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD)" ]; do sleep 0.01; done
cat /dev/fd/$DOUBLEDUTCH_EXPIRES_FD > second; cut -d ' ' -f 1 /proc/uptime > uptime`, "-renewed", "renewed", "-ttl", "1h")
	touch(t, w.file("renewed"))
	if code := w.start().code(); code != 0 {
		t.Errorf("ended with %d", code)
	}
	var first, second, uptime float64
	for name, into := range map[string]*float64{"first": &first, "second": &second, "uptime": &uptime} {
		if _, err := fmt.Sscanf(strings.TrimPrefix(w.await(name), "held "), "%f", into); err != nil {
			t.Fatal(err)
		}
	}
	if second <= first || second <= uptime || second > uptime+3600.01 { // uptime is cut to hundredths
		t.Errorf("the deadlines were told as %f and %f at %f", first, second, uptime)
	}
}

func TestOtherWaysToLose(t *testing.T) {
	t.Parallel()
	const obeying = `trap 'exit 4' TERM; echo > up; read x <&$DOUBLEDUTCH_LOST_FD; [ "$x" = lost ] && echo told > told; sleep 0.5; exit 6`
	for _, tt := range []struct {
		onLost string
		lost   bool // at once, not by the deadline
		want   int
	}{{"signal", false, 123}, {"signal", true, 123}, {"warn", false, 6}, {"warn", true, 6}, {"kill", true, 123}} {
		t.Run(fmt.Sprint(tt.onLost, tt.lost), func(t *testing.T) {
			t.Parallel()
			w := wrap(t, obeying, "-on-lost", tt.onLost, "-lost", "lost", "-ttl", aWhile, "-renewed", "renewed")
			touch(t, w.file("renewed"))
			w.start().await("up")
			if tt.lost {
				touch(t, w.file("lost"))
			} else if err := os.Remove(w.file("renewed")); err != nil {
				t.Fatal(err)
			}
			if code := w.code(); code != tt.want {
				t.Errorf("ended with %d, want %d", code, tt.want)
			}
			if tt.onLost == "warn" && w.await("told") != "told" {
				t.Error("it was not told")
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
	for end := time.Now().Add(patience); !w.hasKeyFile(); {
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

// The wrapper is killed: nothing stays behind.
func TestKilledWrapper(t *testing.T) {
	t.Parallel()
	w := wrap(t, stubborn, "-grace", "200ms").start()
	pids := w.pids()
	_ = w.cmd.Process.Kill()
	eventually(t, "the key file is removed", func() bool { return !w.hasKeyFile() })
	eventually(t, "nothing is left", func() bool {
		for _, pid := range pids {
			if isThere(pid) {
				return false
			}
		}
		return true
	})
}

// The wrapper is killed before it has read the last report of the guardian.
func TestKilledBeforeItHearsOfTheEnd(t *testing.T) {
	t.Parallel()
	w := wrap(t, "echo $$ > leader; exec sleep 300").start()
	leader := number(t, w.await("leader"))
	guardian := w.guardian(leader)
	_ = w.cmd.Process.Signal(unix.SIGSTOP)
	_ = unix.Kill(leader, unix.SIGKILL)
	eventually(t, "the guardian has ended", func() bool { return !isThere(guardian) })
	_ = w.cmd.Process.Kill()
	if w.hasKeyFile() {
		t.Error("the key file was not removed")
	}
}

// The wrapper is stopped: the guardian keeps the deadline, and the wrapper hears of it when it goes on.
func TestStoppedWrapper(t *testing.T) {
	t.Parallel()
	w := wrap(t, stubborn, "-ttl", aWhile, "-renewed", "renewed")
	touch(t, w.file("renewed"))
	pids := w.start().pids()
	_ = w.cmd.Process.Signal(unix.SIGSTOP)
	eventually(t, "nothing is left", func() bool {
		for _, pid := range pids {
			if isThere(pid) {
				return false
			}
		}
		return true
	})
	_ = w.cmd.Process.Signal(unix.SIGCONT)
	if code := w.code(); code != 123 {
		t.Errorf("ended with %d", code)
	}
}

// guardian is the process between the wrapper and the command.
func (w *wrapped) guardian(leader int) int {
	w.t.Helper()
	p, err := look(leader)
	if err != nil {
		w.t.Fatal(err)
	}
	return p.parent
}

// The guardian is killed: the wrapper sees to the rest before it returns.
func TestKilledGuardian(t *testing.T) {
	t.Parallel()
	w := wrap(t, stubborn).start()
	pids := w.pids()
	_ = unix.Kill(w.guardian(pids["leader"]), unix.SIGKILL)
	if code := w.code(); code != 125 || !strings.Contains(w.stderr.String(), "the guardian") {
		t.Errorf("ended with %d", code)
	}
	if w.hasKeyFile() {
		t.Error("the key file was not removed")
	}
	w.nothingIsLeft(pids)
}

// A shell that has children and is replaced by the wrapper (exec) leaves it children that are not the command's.
func TestInheritedChildrenAreSpared(t *testing.T) {
	t.Parallel()
	w := wrap(t, "")
	inner := `sleep 300 & echo $! > inherited; exec /proc/self/exe.link -- bash -c 'echo $$ > leader; sleep 300'`
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	w.cmd.Path, w.cmd.Args = "/bin/bash", []string{"bash", "-c", strings.ReplaceAll(inner, "/proc/self/exe.link", self)}
	w.cmd.WaitDelay = time.Millisecond // what is spared has the output
	w.start()
	inherited := number(t, w.await("inherited"))
	defer func() { _ = unix.Kill(inherited, unix.SIGKILL) }()
	_ = unix.Kill(w.guardian(number(t, w.await("leader"))), unix.SIGKILL)
	if code := w.code(); code != 125 || !isThere(inherited) {
		t.Errorf("ended with %d; the inherited child is there: %v", code, isThere(inherited))
	}
}

// Once the command has ended, signals are for what it has left behind, wherever that is.
func TestSignalsEndWhatIsLeft(t *testing.T) {
	t.Parallel()
	w := wrap(t, `setsid bash -c 'echo $$ > away; exec sleep 300' & until [ -s away ]; do sleep 0.01; done; sleep $SEEN; echo $$ > leader; exit 5`).start()
	away, leader := number(t, w.await("away")), number(t, w.await("leader"))
	eventually(t, "the command has ended", func() bool { _, err := look(leader); return err != nil })
	_ = w.cmd.Process.Signal(unix.SIGTERM)
	if code := w.code(); code != 5 || isThere(away) {
		t.Errorf("ended with %d", code)
	}
}

// The guardian is stopped, and the lease ends: the wrapper kills it, and everything else.
func TestStoppedGuardian(t *testing.T) {
	t.Parallel()
	w := wrap(t, stubborn, "-ttl", aWhile, "-renewed", "renewed", "-reserve", "1s")
	touch(t, w.file("renewed"))
	pids := w.start().pids()
	_ = unix.Kill(w.guardian(pids["leader"]), unix.SIGSTOP)
	if err := os.Remove(w.file("renewed")); err != nil {
		t.Fatal(err)
	}
	if code := w.code(); code != 123 {
		t.Errorf("ended with %d", code)
	}
	w.nothingIsLeft(pids)
}

// The wrapper is killed while it ends the command in the place of a guardian that is stopped: the rest is the guardian's when it goes on.
func TestKilledInTheGuardiansPlace(t *testing.T) {
	t.Parallel()
	if glance > 0 {
		t.Skip("SKIP: on systems without subreapers a guardian that is stopped too soon has not seen what the command has started")
	}
	w := wrap(t, stubborn, "-lost", "lost", "-reserve", "1s")
	pids := w.start().pids()
	guardian := w.guardian(pids["leader"])
	_ = unix.Kill(guardian, unix.SIGSTOP)
	touch(t, w.file("lost"))
	for end := time.Now().Add(patience); isThere(pids["leader"]) && time.Now().Before(end); {
		time.Sleep(100 * time.Microsecond)
	}
	_ = w.cmd.Process.Kill()
	_ = unix.Kill(guardian, unix.SIGCONT)
	defer w.nothingIsLeft(pids) // a failure is not to leave it, either
	eventually(t, "nothing is left", func() bool { return !slices.ContainsFunc(slices.Collect(maps.Values(pids)), isThere) })
}

// The wrapper is killed while the guardian is stopped. An outer guardian takes it in, like the first process of a container.
func TestKilledBesideAStoppedGuardian(t *testing.T) {
	t.Parallel()
	if glance > 0 {
		t.Skip("SKIP: on systems without subreapers, no outer guardian takes in the inner one")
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
		t.Errorf("ended with %d", code)
	}
}

// A guardian that was stopped for a while finds the later deadlines before it looks at the time. The lease is long, so that a machine that is
// slow meanwhile does not end it.
func TestGuardianThatSleptKillsNobody(t *testing.T) {
	t.Parallel()
	w := wrap(t, `echo $$ > leader; until [ -e enough ]; do sleep 0.02; done; exit 9`, "-ttl", "6s", "-renewed", "renewed", "-grace", "10ms")
	touch(t, w.file("renewed"))
	guardian := w.start().guardian(number(t, w.await("leader")))
	_ = unix.Kill(guardian, unix.SIGSTOP)
	time.Sleep(6200 * time.Millisecond) // so long that its old deadline has passed for certain
	_ = unix.Kill(guardian, unix.SIGCONT)
	touch(t, w.file("enough"))
	if code := w.code(); code != 9 {
		t.Errorf("ended with %d", code)
	}
}

// Processes that are started faster than they can be listed.
func TestFlightIsOfNoUse(t *testing.T) {
	t.Parallel()
	if glance > 0 {
		t.Skip("SKIP: on systems without subreapers a process can get away like this")
	}
	w := wrap(t, `trap '' TERM; hop() { echo $BASHPID > here; sleep 0.01; ( hop & ) ; exit; }; ( hop & ); echo > up; sleep 300`,
		"-lost", "lost")
	w.start().await("up")
	w.await("here")
	touch(t, w.file("lost"))
	if code := w.code(); code != 123 {
		t.Errorf("ended with %d", code)
	}
	gone := w.whenGone()
	info, err := os.Stat(w.file("here"))
	if err != nil {
		t.Fatal(err)
	}
	last := now() - instant(time.Since(info.ModTime()))
	if last > gone {
		t.Errorf("it lived %v after its end", time.Duration(last-gone))
	}
}
