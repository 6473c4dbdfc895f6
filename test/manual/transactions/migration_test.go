//go:build linux && clients

package transactions

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// slowMigration adds 1 to the counter, once the file "proceed" exists.
const slowMigration = `
import pathlib
import time

from alembic import op

revision = "42"
down_revision = None


def upgrade():
    pathlib.Path("started").touch()
    while not pathlib.Path("proceed").exists():
        time.sleep(0.05)
    op.execute("UPDATE counter SET value = value + 1")


def downgrade():
    op.execute("UPDATE counter SET value = value - 1")
`

func TestDeploymentsMigrateOnceAndAgainAfterADowngrade(t *testing.T) {
	db := startPostgres(t)
	db.reset(t)
	dir := stacks["sqlalchemy"].assemble(t)
	alembic := setUpAlembic(t, dir, db)
	must(t, os.WriteFile(filepath.Join(dir, "migrations/versions/42.py"), []byte(slowMigration), 0o600))

	server := harness.StartServer(t, harness.ServeCommand(serverProgram))
	observer, err := client.New([]string{server.URL})
	must(t, err)
	t.Cleanup(func() { _ = observer.Close() })

	path := []string{filepath.Dir(serverProgram), installed(t, "bin/frameworks/bin"), os.Getenv("PATH")}
	deploy := func() *harness.Process {
		deployment, _ := harness.Background(t, harness.Command{
			Argv: []string{"env", "--chdir", dir, "sh", "-c", printed(t, tasksGuide, "migration")},
			Env: []string{
				"PATH=" + strings.Join(path, ":"), "PYTHONPATH=" + dir, "DOUBLEDUTCH_SERVER=" + server.URL,
				"PGHOST=" + db.Dir, "PGPORT=5432", "PGUSER=postgres", "PGDATABASE=postgres",
			},
		})
		return deployment
	}
	await := func(deployment *harness.Process) {
		t.Helper()
		if code, err := deployment.Exit(incrementTimeout); code != 0 || err != nil {
			t.Fatalf("a deployment has ended with the code %d and the error %v", code, err)
		}
	}

	first := deploy()
	harness.EventuallyWithin(t, incrementTimeout, "the migration has started", func() bool {
		_, err := os.Stat(filepath.Join(dir, "started"))
		return err == nil || first.IsGone()
	})
	second := deploy()
	harness.Eventually(t, "the second deployment waits", func() bool {
		lock, err := observer.Get(t.Context(), "db/migrate")
		return err == nil && len(lock.Queue) == 1
	})
	must(t, os.WriteFile(filepath.Join(dir, "proceed"), nil, 0o600))
	await(first)
	await(second)

	alembic("downgrade", "base")
	await(deploy())

	if got := db.writes(t); got != "1 0 1" {
		t.Errorf("got the writes %q, want one upgrade, the downgrade and another upgrade", got)
	}
}
