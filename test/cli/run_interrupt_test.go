//go:build linux

package cli_test

import (
	"net"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/harness"
)

// Ctrl-C while run waits for the lock ends it by the signal, so that a shell ends its script, too.
func TestInterruptOfAWaitingRun(t *testing.T) {
	person, program, err := harness.Terminal()
	if err != nil {
		t.Skipf("SKIP: there are no pseudo terminals here: %v", err)
	}
	defer func() { _ = person.Close() }()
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
	conn, err := silent.Accept() // by now it listens for signals
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := person.WriteString("\x03"); err != nil {
		t.Fatal(err)
	}
	err = cmd.Wait()
	if by := cmd.ProcessState.Sys().(syscall.WaitStatus); !by.Signaled() || by.Signal() != syscall.SIGINT {
		t.Errorf("it ended with %v", err)
	}
}
