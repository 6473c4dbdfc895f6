package supervise

import (
	"errors"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// preflightExec executes a program under ptrace, and kills it before its first instruction. It
// returns the kernel's error from execve, or nil if the check is not possible.
func preflightExec(path string, argv []string) error {
	runtime.LockOSThread() // the thread is the tracer
	defer runtime.UnlockOSThread()

	proc, err := execute(path, argv, &os.ProcAttr{Env: os.Environ(), Sys: &syscall.SysProcAttr{Ptrace: true}})
	switch {
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.ENOSYS),
		errors.Is(err, unix.EAGAIN), errors.Is(err, unix.ENOMEM):
		return nil // ptrace is not allowed, or no process can be created
	case err != nil:
		return err
	}

	_ = proc.Kill()
	_, _ = proc.Wait()
	return nil
}
