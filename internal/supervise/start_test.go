//go:build linux

package supervise

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// With Kill, the wrapper kills the guardian before it can report, and must still know that nothing ran.
func TestCommandIsNotStartedUnderAnExpiredLease(t *testing.T) {
	t.Parallel()
	for _, onLost := range []OnLost{Kill, Signal, Warn} {
		w := wrap(t, "echo ran", "-ttl", "0", "-on-lost", string(onLost)).start()
		if code := w.code(); code != 123 || w.out.String() != "" || !strings.Contains(w.stderr.String(), notStarted) || w.hasKeyFile() {
			t.Errorf("%s: got exit code %d, output %q and key file %t", onLost, code, &w.out, w.hasKeyFile())
		}
	}
}

// A guardian that is slow to start finds more instructions behind its configuration.
func TestGuardianChecksTheLeaseBeforeItStartsTheCommand(t *testing.T) {
	t.Parallel()
	const grace = 2 * time.Hour
	past, inGrace, distant := now(), now().add(grace/2), now().add(2*grace)
	refused := Outcome{Lost: true}
	for name, tt := range map[string]struct {
		onLost  OnLost
		killAt  instant
		pending instruction
		command string
		want    Outcome
	}{
		"lost, kill":           {Kill, distant, instruction{Lost: true}, "true", refused},
		"lost, warn":           {Warn, distant, instruction{Lost: true}, "true", refused},
		"grace period, signal": {Signal, inGrace, instruction{}, "true", refused},
		"grace period, warn":   {Warn, inGrace, instruction{}, "true", Outcome{Started: true}},
		"renewed":              {Kill, past, instruction{KillAt: distant}, "true", Outcome{Started: true}},
		"signalled":            {Kill, distant, instruction{Signal: int(unix.SIGTERM)}, "sleep 120", Outcome{Started: true, Code: 143}},
	} {
		t.Run(name, func(t *testing.T) {
			config := &startConfig{KillAt: tt.killAt, Grace: grace, OnLost: tt.onLost, Leftover: Wait}
			got := guardianOutcome(t, strings.Fields(tt.command), instruction{Start: config}, tt.pending)
			if got.Started != tt.want.Started || got.Lost != tt.want.Lost || got.Code != tt.want.Code {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}

// guardianOutcome runs a guardian whose socket already holds the instructions.
func guardianOutcome(t *testing.T, argv []string, instructions ...instruction) Outcome {
	t.Helper()
	ours, theirs, err := newSocketPair()
	if err != nil {
		t.Fatal(err)
	}
	defer ours.close()
	for _, o := range instructions {
		if err := ours.send(&o); err != nil {
			t.Fatal(err)
		}
	}
	socket := os.NewFile(uintptr(theirs), "socket")
	defer func() { _ = socket.Close() }()
	guardian := &exec.Cmd{
		Path: "/proc/self/exe", Args: append([]string{guardianName, "3"}, argv...), Env: append(os.Environ(), "GORACE=atexit_sleep_ms=0"),
		ExtraFiles: []*os.File{socket}, SysProcAttr: &unix.SysProcAttr{Setpgid: true},
	}
	out, exit := guardian.CombinedOutput()
	var r report
	for r.Gone == nil {
		if err := ours.receive(&r, unix.MSG_DONTWAIT); err != nil {
			t.Fatalf("no final report (%v) from the guardian (%v):\n%s", err, exit, out)
		}
	}
	return *r.Gone
}
