//go:build linux && clients

package java

import (
	"os"
	"path/filepath"
	"regexp"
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

var balanceLine = regexp.MustCompile(`the balance is \d+\n`)

func loggedBalances(log *harness.Output) []string { return balanceLine.FindAllString(log.String(), -1) }

// testSpringBootExample builds examples/spring-boot outside the repository, where it has neither
// Actuator nor a tracer. Two instances must lose no deposit. It then kills the one that is running both
// jobs, and the other must take over.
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
				"--invoices.duration=" + invoicesDuration, "--deposits.interval=50ms",
				"--spring.datasource.url=jdbc:sqlite:" + filepath.Join(home, "accounts.db"),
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

	harness.EventuallyWithin(t, hang, "both instances deposit", func() bool { return len(loggedBalances(survivorLog)) >= 20 })
	balances := slices.Concat(loggedBalances(victimLog), loggedBalances(survivorLog))
	slices.Sort(balances)
	if unique := slices.Compact(slices.Clone(balances)); len(unique) < len(balances) {
		t.Errorf("two deposits have stored the same balance: %q", balances)
	}

	if err := victim.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	awaitLine(survivorLog, "invoices: finished")
	awaitLine(survivorLog, "outbox: sending")
}
