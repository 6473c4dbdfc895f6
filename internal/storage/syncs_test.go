package storage

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const (
	tracedBatches = 40
	tracedChecks  = 100
)

// TestHelperSyncs is the subprocess that TestEveryBatchIsSynced traces. It writes marks directly to
// stdout, bypassing the testing package's buffers, so that they appear in order in the trace.
func TestHelperSyncs(t *testing.T) {
	prereq.RealTime(t)
	dir := os.Getenv("STORAGE_TEST_SYNCS")
	if dir == "" {
		t.Skip("only runs as a helper of TestEveryBatchIsSynced")
	}
	mark := func(format string, args ...any) {
		if _, err := fmt.Fprintf(os.Stdout, "mark "+format+"\n", args...); err != nil {
			t.Fatal(err)
		}
	}
	s := mustOpen(t, options(t, dir))
	mark("begin")
	for i := range uint64(tracedBatches) {
		fill(t, s, 3*i+1, 3*i+3, 3)
		mark("acknowledged")
	}
	eventually(t, "a filled reserve", func() bool { return s.space.pool.missing() == 0 })
	mark("idle")
	watchdog := s.g.watchdog(s.o.HangTimeout)
	for range tracedChecks { // all the background work of an idle Store
		if err := s.space.check(s.g); err != nil {
			t.Fatal(err)
		}
		_ = watchdog.check()
	}
	mark("busy")
	mustClose(t, s)
}

var (
	syncedSegment = regexp.MustCompile(`f(?:data)?sync\(\d+<.*/log/[^/]*\.wal>`)
	anySync       = regexp.MustCompile(`\b(?:fsync|fdatasync|sync_file_range|msync|sync)\(`)
	traceMark     = regexp.MustCompile(`write\(.*"mark (\w+)`)
)

// Every acknowledged batch has its own sync, and an idle Store does not sync.
func TestEveryBatchIsSynced(t *testing.T) {
	strace, err := exec.LookPath("strace")
	if err != nil {
		prereq.Missing(t, "strace")
	}
	trace := filepath.Join(t.TempDir(), "trace")
	c := exec.Command(strace, "-f", "-qq", "-y", "-o", trace, "-e", "signal=none", "-e", "trace=fsync,fdatasync,sync,msync,sync_file_range,write",
		os.Args[0], "-test.run=^TestHelperSyncs$")
	c.Env = append(os.Environ(), "STORAGE_TEST_SYNCS="+filepath.Join(t.TempDir(), "data"))
	if out, err := c.CombinedOutput(); strings.Contains(string(out), "ptrace") {
		t.Skip("strace is not permitted here")
	} else if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	acknowledged, syncs, idle := 0, 0, false
	for line := range strings.Lines(string(text)) {
		if m := traceMark.FindStringSubmatch(line); m != nil {
			if m[1] == "acknowledged" {
				if acknowledged++; syncs == 0 {
					t.Errorf("batch %d was acknowledged without a sync of the log", acknowledged)
				}
			}
			syncs, idle = 0, m[1] == "idle"
			continue
		}
		if syncedSegment.MatchString(line) {
			syncs++
		}
		if idle && anySync.MatchString(line) {
			t.Errorf("synced while idle: %s", line)
		}
	}
	if acknowledged != tracedBatches {
		t.Errorf("saw %d acknowledgements, want %d", acknowledged, tracedBatches)
	}
}
