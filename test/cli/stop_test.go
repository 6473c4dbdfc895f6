package cli_test

import (
	"bufio"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestServeSurvivesClosedOutputPipes(t *testing.T) {
	readLog, writeLog, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	readOut, writeOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := doubledutch(t, "serve", "--volatile", "--listen", "127.0.0.1:0", "--log-level", "debug").command(t.Context())
	cmd.Stdout, cmd.Stderr = writeOut, writeLog
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(writeOut.Close(), writeLog.Close()); err != nil {
		t.Fatal(err)
	}
	first, err := bufio.NewReader(readOut).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(readOut.Close(), readLog.Close()); err != nil {
		t.Fatal(err)
	}
	_, url, _ := strings.Cut(strings.TrimSpace(first), " serves on ")
	for range 3 { // each request is logged
		doubledutch(t, "ping", "--server", url).check(exitcode.OK, "ready")
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the server exited with %v", err)
	}
}
