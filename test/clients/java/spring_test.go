//go:build linux && clients

package java

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// minRunInterval tells two periods of a job from two runs in one. A job keeps its lock for 15 seconds,
// but its instance may log the start much later than it got the lock.
const minRunInterval = 5 * time.Second

// loggedAt returns the sorted times of the lines in Spring Boot's logs that contain text.
func loggedAt(t *testing.T, text string, logs ...*harness.Output) (times []time.Time) {
	t.Helper()
	for _, log := range logs {
		for line := range strings.Lines(log.String()) {
			if !strings.Contains(line, text) {
				continue
			}

			stamp, _, _ := strings.Cut(line, " ")
			at, err := time.Parse(time.RFC3339, stamp)
			if err != nil {
				t.Fatal(err)
			}
			times = append(times, at)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}

// testSpringBoot builds examples/spring-boot outside the repository, starts two instances, and
// kills one in the middle of a job. The other must take over both jobs, and no job may run twice in a
// period.
func testSpringBoot(t *testing.T, w *workspace) {
	home := filepath.Join(w.dir, "elsewhere")
	if out, err := exec.CommandContext(t.Context(), "cp", "-a", filepath.Join(w.clone(), "examples", "spring-boot"), home).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if output, err := w.maven(t, home, "package"); err != nil {
		t.Fatalf("mvn: %v\n%s", err, output)
	}
	server := document.Start(t, w.program)
	var instances []*harness.Process
	var logs []*harness.Output
	for range 2 {
		instance, log := harness.Background(t, harness.Command{
			Argv: []string{
				"java", "-XX:TieredStopAtLevel=1", "-jar", filepath.Join(home, "target", "jobs-1.jar"),
				// The invoices cannot finish before the kill, and leave a thread for the report.
				"--invoices.duration=1h", "--spring.task.scheduling.pool.size=2",
			},
			Env: []string{"DOUBLEDUTCH_SERVER=http://" + server.Address},
		})
		instances = append(instances, instance)
		logs = append(logs, log)
	}

	harness.EventuallyWithin(t, hang, "the invoices have started", func() bool {
		return len(loggedAt(t, "invoices: started", logs...)) > 0
	})
	victim := 0
	if strings.Contains(logs[1].String(), "invoices: started") {
		victim = 1
	}
	if err := instances[victim].Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	<-instances[victim].Ended()

	survivor := logs[1-victim]
	reports := len(loggedAt(t, "report: finished", survivor))
	harness.EventuallyWithin(t, hang, "the surviving instance has run both jobs", func() bool {
		return strings.Contains(survivor.String(), "invoices: started") && len(loggedAt(t, "report: finished", survivor)) > reports
	})

	for _, job := range []string{"invoices", "report"} {
		starts := loggedAt(t, job+": started with fencing token", logs...)
		for i := 1; i < len(starts); i++ {
			if starts[i].Sub(starts[i-1]) < minRunInterval {
				t.Errorf("%s has run twice in one period, at %v and at %v", job, starts[i-1], starts[i])
			}
		}
	}
	t.Logf("killed:\n%s\nsurvivor:\n%s", logs[victim], survivor)
}
