//go:build linux

package cli_test

import (
	"net"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// On Ctrl-C, a waiting run must die from SIGINT, so that a shell aborts its script.
func TestInterruptOfAWaitingRun(t *testing.T) {
	master, program, err := harness.Terminal()
	if err != nil {
		t.Skipf("there are no pseudo terminals here: %v", err)
	}
	defer func() { _ = master.Close() }()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	cmd := doubledutch(t, "run", "--server", "http://"+silent.Addr().String(), "x", "--", "true").command(t.Context())
	cmd.Stdin, cmd.Stdout, cmd.Stderr = program, program, program
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	err = cmd.Start()
	_ = program.Close()
	if err != nil {
		t.Fatal(err)
	}
	conn, err := silent.Accept() // its signal handlers are installed by now
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := master.WriteString("\x03"); err != nil {
		t.Fatal(err)
	}
	err = cmd.Wait()
	if by := cmd.ProcessState.Sys().(syscall.WaitStatus); !by.Signaled() || by.Signal() != syscall.SIGINT {
		t.Errorf("got %v, want death by SIGINT", err)
	}
}
