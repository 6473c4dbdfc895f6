//go:build linux

package harness

import (
	"os"
	"os/exec"
	"sync"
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
