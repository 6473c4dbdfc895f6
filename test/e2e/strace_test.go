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

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func needStrace(t *testing.T) {
	t.Helper()
	if reason := harness.CannotTrace(); reason != "" {
		prereq.Missing(t, reason)
	}
}

// syncTrace is the strace log of a server's fsync calls.
type syncTrace struct{ file string }

// traceSyncs returns a trace and the wrapper command that writes it. See harness.TraceSyncs.
func traceSyncs(t *testing.T, inject string) (*syncTrace, []string) {
	t.Helper()
	tr := &syncTrace{file: filepath.Join(t.TempDir(), "trace")}
	return tr, harness.TraceSyncs(tr.file, inject)
}

// A syncCall is one fsync or fdatasync call in the trace.
type syncCall struct {
	thread   int
	started  time.Time
	took     time.Duration
	injected bool
}

var (
	syncLine = regexp.MustCompile(`^(\d+) +(\d+)\.(\d{6}) f(?:data)?sync\(\d+(.*)$`)
	// resumed matches the second half of a call that another thread's output interrupted.
	resumed = regexp.MustCompile(`^(\d+) .*<\.\.\. f(?:data)?sync resumed>(.*)$`)
)

// tampered matches a call that strace injected into. A call that is still delayed has no
// result.
var tampered = regexp.MustCompile(`INJECTED|DELAYED|= \?|<unfinished|^$`)

// syncs parses the trace. It does not record the duration of interrupted calls.
func (tr *syncTrace) syncs(t *testing.T) []syncCall {
	t.Helper()
	text, err := os.ReadFile(tr.file)
	if err != nil {
		t.Fatal(err)
	}
	var all []syncCall
	last := map[string]int{} // each thread's latest call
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
		thread, _ := strconv.Atoi(m[1])
		s := syncCall{thread: thread, started: time.Unix(sec, usec*1000), injected: tampered.MatchString(m[4])}
		last[m[1]] = len(all)
		if i := strings.LastIndex(m[4], "<0."); i >= 0 {
			f, _ := strconv.ParseFloat(strings.TrimRight(m[4][i+1:], ">"), 64)
			s.took = time.Duration(f * float64(time.Second))
		}
		all = append(all, s)
	}
	return all
}
