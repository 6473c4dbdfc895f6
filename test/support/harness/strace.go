//go:build linux

package harness

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
)

// CannotTrace returns the reason why strace cannot inject faults on this machine, or "" if it can.
var CannotTrace = sync.OnceValue(func() string {
	if _, err := exec.LookPath("strace"); err != nil {
		return "strace is not installed"
	}
	// If injection works, cat fails.
	cmd := exec.Command("strace", "-qq", "-o", os.DevNull, "-e", "trace=read", "-e", "inject=read:error=EIO:when=1+", "cat", os.DevNull)
	if err := cmd.Run(); err == nil {
		return "strace does not inject errors here"
	} else if exec.Command("strace", "-qq", "-o", os.DevNull, "-e", "trace=none", "true").Run() != nil {
		return "strace may not trace processes here: " + err.Error()
	}
	return ""
})

// TraceSyncs returns a wrapper command that logs fsync and fdatasync calls to file, and applies an
// strace inject expression to them. strace evaluates "when" separately per thread and system call.
func TraceSyncs(file, inject string) []string {
	return []string{
		"strace", "-f", "-qq", "-ttt", "-T", "-o", file, "-e", "signal=none",
		"-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:" + inject,
	}
}

// HangSync returns a wrapper command under which a thread's nth fsync or fdatasync call blocks until
// EndTrace. The wrapper becomes the traced process, which cannot exit before that.
func HangSync(file string, n int) []string {
	return append(TraceSyncs(file, fmt.Sprintf("delay_enter=3600s:when=%d", n)), "--daemonize")
}

// EndTrace kills the strace that traces a process or thread.
func EndTrace(pid int) error {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return err
	}
	_, rest, _ := strings.Cut(string(status), "TracerPid:")
	var tracer int
	if _, err := fmt.Sscan(rest, &tracer); err != nil || tracer == 0 {
		return fmt.Errorf("process %d is not traced", pid)
	}
	return syscall.Kill(tracer, syscall.SIGKILL)
}
