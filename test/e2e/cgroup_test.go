//go:build linux

package e2e

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
)

// fakeCgroup returns a wrapper command that shows its process a cgroup with this memory.max. It
// creates no cgroup: in a private mount namespace, ordinary files take the place of /proc.
func fakeCgroup(t *testing.T, memoryMax string) []string {
	t.Helper()
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"self/cgroup":           {Data: []byte("0::/app\n")},
		"self/mountinfo":        {Data: []byte("30 20 0:26 / /proc/cgroup rw - cgroup2 cgroup2 rw\n")},
		"cgroup/app/memory.max": {Data: fmt.Appendln(nil, memoryMax)},
	})
	if err != nil {
		t.Fatal(err)
	}

	wrap := []string{"unshare", "--map-root-user", "--mount", "--fork", "--kill-child", "sh", "-c", `mount --bind "$0" /proc && exec "$@"`, dir}
	if out, err := exec.Command(wrap[0], append(wrap[1:], "true")...).CombinedOutput(); err != nil {
		t.Skipf("SKIP: no mount namespaces here: %v: %s", err, out)
	}
	return wrap
}

func TestServerTakesMemoryLimitFromCgroup(t *testing.T) {
	t.Parallel()
	var machine syscall.Sysinfo_t
	if err := syscall.Sysinfo(&machine); err != nil {
		t.Fatal(err)
	}
	halfOfMachine := float64(machine.Totalram) * float64(machine.Unit) / 2

	const unlimited = math.MaxInt64
	for _, test := range []struct {
		memoryMax, goMemLimit string
		collector, alert      float64 // the limits that each of them uses
	}{
		{"1000000000", "", 880_000_000, 880_000_000},
		{"1000000000", "2GiB", 2 << 30, 2 << 30},
		{"1000000000", "off", unlimited, halfOfMachine},
		{"max", "", unlimited, halfOfMachine},
		{"nonsense", "", unlimited, halfOfMachine},
	} {
		s := start(t, options{volatile: true, wrap: fakeCgroup(t, test.memoryMax), env: []string{"GOMEMLIMIT=" + test.goMemLimit}})
		if got := s.metric("go_gc_gomemlimit_bytes"); got != test.collector {
			t.Errorf("%+v: the collector's limit is %v", test, got)
		}
		if got := s.metric("doubledutch_memory_limit_bytes"); got != test.alert {
			t.Errorf("%+v: the alert's limit is %v", test, got)
		}
		s.kill()
	}
}

// A restore has no metrics, so only its system calls show that it looks for a limit.
func TestRestoreReadsMemoryLimitFromCgroup(t *testing.T) {
	t.Parallel()
	needStrace(t)
	file := filepath.Join(t.TempDir(), "backup")
	if code, text := runProgram(t, nil, "backup", file, "--server", start(t, options{}).base); code != 0 {
		t.Fatalf("%d %s", code, text)
	}

	wrap := []string{"strace", "-f", "-qq", "-e", "trace=openat", "-E", "GOMEMLIMIT"}
	code, text := runProgram(t, append(wrap, fakeCgroup(t, "nonsense")...), "restore", "--check", file)
	if code != 0 || !strings.Contains(text, "app/memory.max") {
		t.Errorf("want a restore that reads memory.max and survives its content, got exit code %d: %s", code, text)
	}
}
