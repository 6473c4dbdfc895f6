//go:build linux

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/harness"
	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

func needStrace(t *testing.T) {
	t.Helper()
	skipIfShort(t, "runs the server under strace")
	if reason := harness.CannotTrace(); reason != "" {
		prereq.Missing(t, reason)
	}
}

// syncTrace is a running strace that watches and tampers with all syncs of a server.
type syncTrace struct{ file string }

// traceSyncs returns the command that runs a server so that its syncs are injected into. strace counts for each thread
// and for each of the two calls alone, so `when` counts the syncs of one thread; syncs tells which one of all it was.
func traceSyncs(t *testing.T, inject string) (*syncTrace, []string) {
	t.Helper()
	tr := &syncTrace{file: filepath.Join(t.TempDir(), "trace")}
	return tr, harness.TraceSyncs(tr.file, inject)
}

// aSync is one line of the trace.
type aSync struct {
	began    time.Time
	took     time.Duration
	injected bool
}

var (
	syncLine = regexp.MustCompile(`^(\d+) +(\d+)\.(\d{6}) f(?:data)?sync\(\d+(.*)$`)
	// resumed ends a call of the thread that another thread's line has interrupted.
	resumed = regexp.MustCompile(`^(\d+) .*<\.\.\. f(?:data)?sync resumed>(.*)$`)
)

// tampered finds what strace has done something to. A call that was delayed until the process ended has no result.
var tampered = regexp.MustCompile(`INJECTED|DELAYED|= \?|<unfinished`)

// syncs reads the trace. How long an interrupted call took is not read.
func (tr *syncTrace) syncs(t *testing.T) []aSync {
	t.Helper()
	text, err := os.ReadFile(tr.file)
	if err != nil {
		t.Fatal(err)
	}
	var all []aSync
	last := map[string]int{} // of each thread
	for line := range strings.Lines(string(text)) {
		if m := resumed.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
			if i, known := last[m[1]]; known {
				all[i].injected = tampered.MatchString(m[2])
			}
		}
		m := syncLine.FindStringSubmatch(strings.TrimSpace(line))
		if m == nil {
			continue
		}
		sec, _ := strconv.ParseInt(m[2], 10, 64)
		usec, _ := strconv.ParseInt(m[3], 10, 64)
		s := aSync{began: time.Unix(sec, usec*1000), injected: tampered.MatchString(m[4])}
		last[m[1]] = len(all)
		if i := strings.LastIndex(m[4], "<0."); i >= 0 {
			f, _ := strconv.ParseFloat(strings.TrimRight(m[4][i+1:], ">"), 64)
			s.took = time.Duration(f * float64(time.Second))
		}
		all = append(all, s)
	}
	return all
}
