//go:build linux && clients

package java

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// testLeaderIsReplaced sends SIGTERM to the leader of three Spring Boot replicas, and to one standby.
// The leader must finish its last batch under its lease, and then resign. The TTL is an hour, so the
// other standby can take over only if nothing is left to expire.
func testLeaderIsReplaced(t *testing.T, w *workspace, ordersJar string) {
	server := document.Start(t, w.program)
	finish := filepath.Join(t.TempDir(), "finish")
	start := func() (*harness.Process, *harness.Output) {
		return harness.Background(t, harness.Command{
			Argv: []string{
				"java", "-XX:TieredStopAtLevel=1", "-jar", ordersJar, "--server.address=127.0.0.1", "--server.port=0",
				"--spring.profiles.active=consumer", "--consumer.finish=" + finish,
			},
			Env: []string{"DOUBLEDUTCH_SERVER=http://" + server.Address},
		})
	}

	c, err := client.New([]string{"http://" + server.Address})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	awaitStandbys := func(count int) {
		harness.EventuallyWithin(t, hang, "the standbys are queued", func() bool {
			info, err := c.Get(t.Context(), "consumer")
			return err == nil && info.QueueLength == count
		})
	}

	leader, leaderLog := start()
	awaitOutput(t, leaderLog, "consumer: leading")
	leaving, leavingLog := start()
	awaitStandbys(1)
	_, successorLog := start()
	awaitStandbys(2)

	awaitOutput(t, leavingLog, "Started Orders")
	terminate(t, leaving)
	awaitExit(t, leaving)

	awaitOutput(t, leaderLog, "Started Orders")
	terminate(t, leader)
	awaitOutput(t, leaderLog, "consumer: last batch started")
	if strings.Contains(successorLog.String(), "consumer: leading") {
		t.Fatal("the standby leads during the last batch")
	}

	if err := os.WriteFile(finish, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	awaitOutput(t, leaderLog, "consumer: last batch finished")
	awaitOutput(t, successorLog, "consumer: leading")
	awaitExit(t, leader)

	finished := loggedAt(t, "consumer: last batch finished", leaderLog)[0]
	tookOver := loggedAt(t, "consumer: leading", successorLog)[0]
	t.Logf("the standby took over %v after the last batch", tookOver.Sub(finished))
}

func terminate(t *testing.T, app *harness.Process) {
	t.Helper()
	if err := app.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
}

func awaitExit(t *testing.T, app *harness.Process) {
	t.Helper()
	if _, err := app.Exit(hang); err != nil {
		t.Fatal(err)
	}
}
