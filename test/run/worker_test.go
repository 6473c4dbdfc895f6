//go:build linux

package run

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"
)

// workerArgument turns the test binary into a worker. The next argument is the address of the test.
const workerArgument = "worker"

// terminationSignals are the signals that ask a process to exit.
var terminationSignals = []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT}

// catchIgnoredSignals catches the termination signals that this process ignores, as it does under
// nohup or "&". Otherwise run would inherit that, and ignore them too.
func catchIgnoredSignals() {
	for _, sig := range terminationSignals {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
}

// work stands for a process that finishes its batch whatever happens, so only SIGKILL ends it early.
// It answers each line from the test with the number of termination signals that it has received,
// and exits when the test closes the connection or dies.
func work(address string) {
	received := make(chan os.Signal, 32)
	signal.Notify(received, terminationSignals...)
	conn, err := net.Dial("tcp", address)
	if err != nil {
		os.Exit(1)
	}
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		_, _ = fmt.Fprintln(conn, len(received))
	}
	os.Exit(0)
}

// worker is the test's end of the connection to a process that runs work.
type worker struct {
	t       *testing.T
	address string // the argument of work
	dialed  chan net.Conn
	conn    net.Conn
}

func newWorker(t *testing.T) *worker {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	w := &worker{t: t, address: listener.Addr().String(), dialed: make(chan net.Conn, 1)}
	go func() {
		if conn, err := listener.Accept(); err == nil {
			w.dialed <- conn
		}
	}()
	t.Cleanup(func() { _ = listener.Close() })
	return w
}

// hasStarted reports whether the process has connected.
func (w *worker) hasStarted() bool {
	select {
	case w.conn = <-w.dialed:
	default:
	}
	return w.conn != nil
}

// probe reports whether the process still works, and how many termination signals it has received.
func (w *worker) probe() (alive bool, signals int) {
	w.t.Helper()
	_ = w.conn.SetDeadline(time.Now().Add(hangTimeout))
	_, _ = fmt.Fprintln(w.conn)
	_, err := fmt.Fscanln(w.conn, &signals)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		w.t.Fatal("the worker neither responds nor has exited")
	}
	return err == nil, signals
}

// finish lets the process exit.
func (w *worker) finish() {
	if w.hasStarted() {
		_ = w.conn.Close()
	}
}
