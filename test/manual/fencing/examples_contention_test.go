package fencing

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	osexec "os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client/fence"
	"github.com/doubledutch-lock/doubledutch/test/support/document"
)

// extract returns the first submatch of pattern in a repository file.
func extract(t *testing.T, path, pattern string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../..", path))
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile("(?s)" + pattern).FindSubmatch(text)
	if found == nil {
		t.Fatalf("%s has no %q any more", path, pattern)
	}
	return string(found[1])
}

// The example scripts and the Go package can contend for the same fence.
func TestExampleScriptsUnderContention(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		ok(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	sqlFile := file("save.sql", extract(t, "examples/fenced_report.sh", `cat > save\.sql <<'SQL'\n(.*?)\nSQL\n`))
	pythonFile := file("save.py", "import sys\n"+extract(t, "examples/fenced_report.py", "(import psycopg2.*?)\ndd = Client")+
		"db = psycopg2.connect('')\nsave(int(sys.argv[1]), int(sys.argv[2]))\n")
	psql, python := find(t, "psql", "postgresql"), document.Python("psycopg2")
	if python == "" && os.Getenv("TEST_TIER") != "" {
		t.Error("there is no python3 with the module psycopg2; run tools/install python-tools")
	}
	for name, c := range map[string]struct {
		program string
		late    string // the output of a rejected writer
		command func(token, total string) []string
	}{
		"psql": {psql, "no rows returned", func(token, total string) []string {
			return []string{"-q", "-v", "token=" + token, "-v", "total=" + total, "-f", sqlFile}
		}},
		"python": {python, "is stale, the newest is", func(token, total string) []string { return []string{pythonFile, token, total} }},
	} {
		if c.program == "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			var schema string
			ok(t, db.QueryRowContext(t.Context(), "SELECT current_schema()").Scan(&schema))
			exec(t, db, fence.PostgreSQL.Schema(), "INSERT INTO doubledutch_fence VALUES ('report', 0)", "CREATE TABLE report (day date PRIMARY KEY, total int NOT NULL)")
			write := func(ctx context.Context, token, total int, _ func()) error {
				cmd := osexec.CommandContext(ctx, c.program, c.command(strconv.Itoa(token), strconv.Itoa(total))...)
				cmd.Env = environment("PGHOST="+pg.sandbox.dir, "PGUSER=postgres", "PGDATABASE=postgres", "PGSSLMODE=disable", "PGAPPNAME="+schema,
					"PGOPTIONS=-c search_path="+schema, "PYTHONPATH=../../../clients/python", "PYTHONDONTWRITEBYTECODE=1")
				out, err := cmd.CombinedOutput()
				if err != nil && regexp.MustCompile(c.late).Match(out) {
					return errStale
				} else if err != nil {
					return fmt.Errorf("%w: %s", err, out)
				}
				return nil
			}
			hold := func(ctx context.Context, token, total int, beforeCommit func()) error {
				return fence.Tx(ctx, db, "report", uint64(token), func(tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, "INSERT INTO report VALUES ('2026-11-24', $1) ON CONFLICT (day) DO UPDATE SET total = EXCLUDED.total", total)
					beforeCommit()
					return err
				})
			}
			c := &contest{
				DB: db, total: "SELECT total FROM report WHERE day = '2026-11-24'", remove: "DELETE FROM report", blocked: postgresBlocked,
				create: hold, hold: hold, write: write,
			}
			c.run(t)
		})
	}
}
