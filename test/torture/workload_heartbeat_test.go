//go:build linux && torture

package torture

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Environment variables that make the test binary act as a heartbeat command: the directory to
// write to, and the number of the run.
const (
	heartbeatDirEnv = "TORTURE_HEARTBEATS"
	runIDEnv        = "TORTURE_RUN"
)

const heartbeatInterval = 10 * time.Millisecond

func TestMain(m *testing.M) {
	if dir := os.Getenv(heartbeatDirEnv); dir != "" {
		if err := heartbeat(dir, os.Args[1], os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(99)
		}
		return
	}
	if roundTrip := os.Getenv(roundTripEnv); roundTrip != "" {
		fmt.Fprintln(os.Stderr, serveDelay(roundTrip, os.Args[1], os.Args[2]))
		os.Exit(99)
	}
	os.Exit(m.Run())
}

// heartbeat is the command that runs under `doubledutch run`. It keeps appending the time to a file
// for the given number of milliseconds, or until it is killed. It starts a child in a new session
// that does the same. In every second run, both ignore SIGTERM.
func heartbeat(dir, role, milliseconds string) error {
	run := os.Getenv(runIDEnv)
	n, err := strconv.Atoi(run)
	if err != nil {
		return err
	}
	duration, err := strconv.Atoi(milliseconds)
	if err != nil {
		return err
	}
	if n%2 == 0 {
		signal.Ignore(syscall.SIGTERM)
	}
	if role == "command" {
		child := exec.Command("/proc/self/exe", "child", "3600000")
		child.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := child.Start(); err != nil {
			return err
		}
		go func() { _ = child.Wait() }()
	}
	name := strings.Join([]string{os.Getenv("DOUBLEDUTCH_LOCK"), os.Getenv("DOUBLEDUTCH_TOKEN"), run, role}, ".")
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	for end := time.Now().Add(time.Duration(duration) * time.Millisecond); time.Now().Before(end); time.Sleep(heartbeatInterval) {
		var beat [8]byte
		binary.LittleEndian.PutUint64(beat[:], uint64(monotonic()))
		if _, err := file.Write(beat[:]); err != nil {
			return err
		}
	}
	return nil
}

// readHeartbeats returns the interval that each heartbeat file covers, and the total number of
// heartbeats.
func readHeartbeats(dir string) (intervals []interval, beats int, err error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, 0, err
	}
	for _, f := range files {
		b, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return nil, 0, err
		}
		parts := strings.Split(f.Name(), ".")
		token, err := strconv.ParseUint(parts[1], 10, 64)
		if err != nil || len(parts) != 4 || len(b)%8 != 0 {
			return nil, 0, errors.Join(err, fmt.Errorf("%s is not a heartbeat file", f.Name()))
		}
		if len(b) == 0 {
			continue // killed before its first heartbeat
		}
		moment := func(at int) time.Duration { return time.Duration(binary.LittleEndian.Uint64(b[at:])) }
		intervals = append(intervals, interval{parts[0], token, "run " + parts[2], moment(0), moment(len(b) - 8)})
		beats += len(b) / 8
	}
	return intervals, beats, nil
}

// descendants returns the processes that write heartbeats to dir, or only those of one run if run
// is not empty. Zombies have no environment and are not included.
func descendants(dir, run string) (pids []int) {
	all, _ := os.ReadDir("/proc")
	for _, process := range all {
		pid, err := strconv.Atoi(process.Name())
		if err != nil {
			continue
		}
		b, err := os.ReadFile(filepath.Join("/proc", process.Name(), "environ"))
		env := "\x00" + string(b)
		if err != nil || !strings.Contains(env, "\x00"+heartbeatDirEnv+"="+dir+"\x00") {
			continue
		}
		if run == "" || strings.Contains(env, "\x00"+runIDEnv+"="+run+"\x00") {
			pids = append(pids, pid)
		}
	}
	return pids
}
