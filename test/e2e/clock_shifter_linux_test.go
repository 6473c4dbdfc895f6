package e2e

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file implements a ptrace wrapper that shifts a process's wall clock:
//
//  1. It hides the vDSO at exec, which forces clock_gettime to make a real system call.
//  2. It stops every thread at each system call.
//  3. It adds an offset to each CLOCK_REALTIME result. The monotonic clock is unchanged.

// clockOffsetEnv, if set, makes the test binary act as the wrapper. It names a file that contains
// the offset in seconds, which is reread on every call.
const clockOffsetEnv = "E2E_CLOCK_OFFSET_FILE"

const (
	auxIgnore, auxVDSO      = 1, 33  // AT_IGNORE, AT_SYSINFO_EHDR
	syscallEntry            = 1      // ptrace_syscall_info.op
	ptraceGetSyscallInfo    = 0x420e // PTRACE_GET_SYSCALL_INFO
	syscallStop             = syscall.SIGTRAP | 0x80
	clockRealtime           = 0
	wordSize, timespecBytes = 8, 16
)

// syscallInfo is struct ptrace_syscall_info at a syscall-entry stop.
type syscallInfo struct {
	Op     uint8
	_      [3]byte
	Arch   uint32
	IP, SP uint64
	Nr     uint64
	Args   [6]uint64
}

type clockShifter struct {
	offsetFile string
	last       int64
	// The result address of each thread's current clock_gettime(CLOCK_REALTIME) call.
	pending map[int]uintptr
	known   map[int]bool
}

// runWithShiftedClock runs argv and returns its exit code.
func runWithShiftedClock(argv []string) int {
	runtime.LockOSThread() // ptrace calls must come from the tracing thread
	j := &clockShifter{offsetFile: os.Getenv(clockOffsetEnv), pending: map[int]uintptr{}, known: map[int]bool{}}
	pid, err := syscall.ForkExec(argv[0], argv, &syscall.ProcAttr{
		Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Ptrace: true},
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, "clock shifter:", err)
		return 1
	}
	code, err := j.run(pid)
	if err != nil {
		fmt.Fprintln(os.Stderr, "clock shifter:", err)
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	return code
}

func (j *clockShifter) run(pid int) (int, error) {
	var ws syscall.WaitStatus
	if _, err := syscall.Wait4(pid, &ws, 0, nil); err != nil {
		return 1, err
	}
	const options = unix.PTRACE_O_TRACESYSGOOD | unix.PTRACE_O_TRACECLONE | unix.PTRACE_O_TRACEEXEC | unix.PTRACE_O_EXITKILL
	if err := syscall.PtraceSetOptions(pid, options); err != nil {
		return 1, err
	}
	if err := hideVDSO(pid); err != nil {
		return 1, fmt.Errorf("hide the vDSO: %w", err)
	}
	j.known[pid] = true
	if err := syscall.PtraceSyscall(pid, 0); err != nil {
		return 1, err
	}
	for {
		tid, err := syscall.Wait4(-1, &ws, syscall.WALL, nil)
		if err == syscall.EINTR {
			continue
		}
		if err != nil {
			return 1, err
		}
		switch {
		case tid == pid && ws.Exited():
			return ws.ExitStatus(), nil
		case tid == pid && ws.Signaled():
			return 128 + int(ws.Signal()), nil
		case ws.Stopped():
			// This fails if the thread was just killed. Its exit is reported next.
			_ = syscall.PtraceSyscall(tid, int(j.stopped(tid, ws)))
		}
	}
}

// stopped handles a ptrace stop, and returns the signal to deliver to the thread.
func (j *clockShifter) stopped(tid int, ws syscall.WaitStatus) syscall.Signal {
	switch sig := ws.StopSignal(); {
	case sig == syscallStop:
		j.atSyscall(tid)
		return 0
	case sig == syscall.SIGTRAP:
		if ws.TrapCause() == unix.PTRACE_EVENT_EXEC { // the server re-executes itself
			if err := hideVDSO(tid); err != nil {
				fmt.Fprintln(os.Stderr, "clock shifter: hide the vDSO after exec:", err)
			}
		}
		return 0
	case sig == syscall.SIGSTOP && !j.known[tid]: // a new thread's initial stop
		j.known[tid] = true
		return 0
	default:
		return sig
	}
}

func (j *clockShifter) atSyscall(tid int) {
	var info syscallInfo
	_, _, errno := syscall.Syscall6(syscall.SYS_PTRACE, ptraceGetSyscallInfo, uintptr(tid), unsafe.Sizeof(info), uintptr(unsafe.Pointer(&info)), 0, 0)
	if errno != 0 {
		return
	}
	if info.Op == syscallEntry {
		if info.Nr == syscall.SYS_CLOCK_GETTIME && info.Args[0] == clockRealtime {
			j.pending[tid] = uintptr(info.Args[1])
		}
		return
	}
	if at, ok := j.pending[tid]; ok {
		delete(j.pending, tid)
		j.shift(tid, at)
	}
}

// shift adds the offset to the timespec that the kernel wrote.
func (j *clockShifter) shift(tid int, at uintptr) {
	var spec [timespecBytes]byte
	if _, err := syscall.PtracePeekData(tid, at, spec[:]); err != nil {
		return
	}
	seconds := int64(binary.NativeEndian.Uint64(spec[:])) + j.offset()
	binary.NativeEndian.PutUint64(spec[:], uint64(seconds))
	_, _ = syscall.PtracePokeData(tid, at, spec[:])
}

// offset returns the offset in seconds, or the previous one if the file cannot be parsed.
func (j *clockShifter) offset() int64 {
	text, err := os.ReadFile(j.offsetFile)
	if n, bad := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && bad == nil {
		j.last = n
	}
	return j.last
}

// hideVDSO removes the vDSO from the auxiliary vector of a process that has just been executed. The
// vector is on the stack, after the arguments and the environment.
func hideVDSO(pid int) error {
	var info syscallInfo // IP and SP are valid at any stop
	_, _, errno := syscall.Syscall6(syscall.SYS_PTRACE, ptraceGetSyscallInfo, uintptr(pid), unsafe.Sizeof(info), uintptr(unsafe.Pointer(&info)), 0, 0)
	if errno != 0 {
		return errno
	}
	at := uintptr(info.SP)
	word := func() (uint64, error) {
		var b [wordSize]byte
		_, err := syscall.PtracePeekData(pid, at, b[:])
		at += wordSize
		return binary.NativeEndian.Uint64(b[:]), err
	}
	if _, err := word(); err != nil { // argc
		return err
	}
	for range 2 { // argv, then envp
		for {
			if w, err := word(); err != nil {
				return err
			} else if w == 0 {
				break
			}
		}
	}
	for {
		kind, err := word()
		if err != nil || kind == 0 {
			return fmt.Errorf("the auxiliary vector has no vDSO entry: %w", err)
		}
		if kind == auxVDSO {
			ignore := binary.NativeEndian.AppendUint64(nil, auxIgnore)
			_, err := syscall.PtracePokeData(pid, at-wordSize, ignore)
			return err
		}
		if _, err := word(); err != nil {
			return err
		}
	}
}

// loggedTime returns the timestamp of the server's last complete log line.
func (s *server) loggedTime() time.Time {
	s.t.Helper()
	text := s.err.bytes()
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	lines := bytes.Split(bytes.TrimRight(text, "\n"), []byte("\n"))
	_, rest, _ := bytes.Cut(lines[len(lines)-1], []byte(`"time":"`))
	stamp, _, _ := bytes.Cut(rest, []byte(`"`))
	at, err := time.Parse(time.RFC3339Nano, string(stamp))
	if err != nil {
		s.t.Fatal(err)
	}
	return at
}
