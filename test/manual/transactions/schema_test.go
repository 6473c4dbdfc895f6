//go:build linux && clients

package transactions

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client/fence"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// test/manual/fencing runs the library's statements in both databases.
func TestGuidePrintsTheFenceTablesOfTheLibrary(t *testing.T) {
	for mark, dialect := range map[string]fence.Fence{"schema": fence.PostgreSQL, "mysql schema": fence.MySQL} {
		want := strings.Replace(dialect.Schema(), "IF NOT EXISTS ", "", 1)
		if got := printed(t, guide, mark); !strings.Contains(got, want) {
			t.Errorf("the guide prints\n%swithout\n%s", got, want)
		}
	}
}

func TestDjangoMigratesTheFenceTable(t *testing.T) {
	db := startPostgres(t)
	server := harness.StartServer(t, harness.ServeCommand(serverProgram))
	django := pythonTool(t, "django", stacks["django"].assemble(t), db,
		"DJANGO_SETTINGS_MODULE=with_django.settings", "DOUBLEDUTCH_SERVER="+server.URL)

	django("makemigrations", "with_django")
	django("migrate")
	requireFenceTable(t, db)

	if output := django("test", "with_django.tests"); !strings.Contains(output, "Ran 1 test") {
		t.Errorf("the view did not run in Django's test database:\n%s", output)
	}
}

func TestAlembicMigratesTheFenceTable(t *testing.T) {
	db := startPostgres(t)
	dir := stacks["sqlalchemy"].assemble(t)
	alembic := setUpAlembic(t, dir, db)

	// The check fails if a new migration would drop or change a table that was created with SQL.
	db.Query(t, printed(t, guide, "schema"))
	alembic("check")

	db.Query(t, "DROP TABLE doubledutch_fence, counter")
	alembic("revision", "--autogenerate")
	alembic("upgrade", "head")
	requireFenceTable(t, db)
}

// setUpAlembic prepares migrations for the SQLAlchemy application in dir, and returns Alembic's command.
func setUpAlembic(t *testing.T, dir string, db *database) func(args ...string) string {
	alembic := pythonTool(t, "alembic", dir, db)
	alembic("init", "migrations")
	replaceLine(t, filepath.Join(dir, "alembic.ini"), "sqlalchemy.url =", "sqlalchemy.url = postgresql+psycopg://")
	replaceLine(t, filepath.Join(dir, "migrations/env.py"), "target_metadata =",
		"from with_sqlalchemy.models import Base\ntarget_metadata = Base.metadata")
	return alembic
}

// pythonTool returns a function that runs a module's command line for the application in dir.
func pythonTool(t *testing.T, module, dir string, db *database, env ...string) func(args ...string) string {
	return func(args ...string) string {
		t.Helper()
		argv := append(pythonModule(module)(t, dir), args...)

		cmd := exec.Command(argv[0], argv[1:]...)
		cmd.Dir = dir
		cmd.Env = append([]string{"PGHOST=" + db.Dir, "PGUSER=postgres", "PGDATABASE=postgres"}, env...)
		return run(t, cmd)
	}
}

// replaceLine replaces the line of a file that starts with prefix.
func replaceLine(t *testing.T, file, prefix, replacement string) {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)

	line := regexp.MustCompile("(?m)^" + regexp.QuoteMeta(prefix) + ".*")
	must(t, os.WriteFile(file, line.ReplaceAllLiteral(text, []byte(replacement)), 0o600))
}

// requireFenceTable compares the columns and the primary key with those that the library creates.
func requireFenceTable(t *testing.T, db *database) {
	t.Helper()
	describe := func(table string) string {
		return db.Query(t, `
			SELECT column_name, data_type, collation_name, is_nullable, constraint_name IS NOT NULL
			FROM information_schema.columns
			LEFT JOIN information_schema.key_column_usage USING (table_name, column_name)
			WHERE table_name = '`+table+`' ORDER BY column_name`)
	}

	db.Query(t, fence.PostgreSQL.In("expected").Schema())
	if got, want := describe("doubledutch_fence"), describe("expected"); got != want {
		t.Errorf("the fence table has the columns\n%s\nwant\n%s", got, want)
	}
}
