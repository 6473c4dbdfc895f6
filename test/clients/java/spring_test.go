//go:build linux && clients

package java

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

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

// testSpringBootExample builds examples/spring-boot outside the repository, where it has neither
// Actuator nor a tracer. It kills an instance that is running both jobs, and another must take over.
func testSpringBootExample(t *testing.T, w *workspace) {
	installStarter := []string{"-Pspring-boot", "--projects", "spring-boot-starter", "--also-make", "install"}
	if output, err := w.maven(t, filepath.Join(w.clone(), "clients", "java"), installStarter...); err != nil {
		t.Fatalf("mvn: %v\n%s", err, output)
	}
	home := filepath.Join(w.dir, "elsewhere")
	if err := os.CopyFS(home, os.DirFS(filepath.Join(w.clone(), "examples", "spring-boot"))); err != nil {
		t.Fatal(err)
	}
	if output, err := w.maven(t, home, "package"); err != nil {
		t.Fatalf("mvn: %v\n%s", err, output)
	}

	server := document.Start(t, w.program)
	start := func(invoicesDuration string) (*harness.Process, *harness.Output) {
		return harness.Background(t, harness.Command{
			Argv: []string{
				"java", "-XX:TieredStopAtLevel=1", "-jar", filepath.Join(home, "target", "jobs-1.jar"),
				"--invoices.duration=" + invoicesDuration,
			},
			Env: []string{"DOUBLEDUTCH_SERVER=http://" + server.Address},
		})
	}
	awaitLine := func(log *harness.Output, text string) {
		t.Helper()
		harness.EventuallyWithin(t, hang, "the log has "+text, func() bool { return strings.Contains(log.String(), text) })
	}

	victim, victimLog := start("1h")
	awaitLine(victimLog, "invoices: started")
	awaitLine(victimLog, "outbox: sending")

	_, survivorLog := start("0s")
	awaitLine(survivorLog, "Started Jobs")
	if log := survivorLog.String(); strings.Contains(log, "fencing token") {
		t.Errorf("both instances are running a job:\n%s", log)
	}

	if err := victim.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	awaitLine(survivorLog, "invoices: finished")
	awaitLine(survivorLog, "outbox: sending")
}
