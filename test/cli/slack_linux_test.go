package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// slacks returns the timer slack of every thread of a running server.
func (r *server) slacks() []string {
	r.t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", r.cmd.Process.Pid))
	if err != nil || len(threads) == 0 {
		r.t.Fatalf("no threads: %v", err)
	}
	var all []string
	for _, thread := range threads {
		ns, err := os.ReadFile(filepath.Join("/proc", filepath.Base(thread), "timerslack_ns"))
		if os.IsPermission(err) {
			r.t.Skip("only root may read another process's timer slack")
		}
		if err == nil { // threads come and go
			all = append(all, strings.TrimSpace(string(ns)))
		}
	}
	return all
}

func TestServerSlack(t *testing.T) {
	runtime.LockOSThread() // the server inherits this thread's slack
	defer runtime.UnlockOSThread()
	const defaultSlack, serverSlack = 50_000, 1_000_000
	setSlack := func(ns uintptr) error { return unix.Prctl(unix.PR_SET_TIMERSLACK, ns, 0, 0, 0) }
	before, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = setSlack(uintptr(before)) }()
	for _, tt := range []struct {
		given uintptr
		want  int
	}{
		{defaultSlack, serverSlack},
		{200_000, 200_000}, // set deliberately
		{serverSlack, serverSlack},
	} {
		if err := setSlack(tt.given); err != nil {
			t.Fatal(err)
		}
		r := startServer(t, doubledutch(t, "--volatile"))
		all := r.slacks()
		for _, got := range all {
			if got != fmt.Sprint(tt.want) {
				t.Errorf("started with a slack of %d ns, a thread of the server has one of %s, want %d", tt.given, got, tt.want)
			}
		}
		if len(all) < 2 {
			t.Errorf("saw the slack of %d threads", len(all))
		}
		if code := r.stop(os.Interrupt); code != exitcode.OK {
			t.Errorf("unexpected exit code %d", code)
		}
	}
}

// A pipe can be read only once, so it must still be unread after the re-exec.
func TestServeReadsPipes(t *testing.T) {
	r := startServer(t, doubledutch(t, "--volatile", "--api-key-file", "/dev/stdin").withStdin("a-key-of-20-characters\n"))
	r.client("acquire", "a").check(exitcode.Failure, "key")
	r.client("acquire", "a", "--api-key", "a-key-of-20-characters").check(exitcode.OK, "")
}
