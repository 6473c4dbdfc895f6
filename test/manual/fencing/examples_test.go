package fencing

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// TestExampleScripts runs examples/fenced_report.* against a new database.
func TestExampleScripts(t *testing.T) {
	t.Parallel()
	find(t, "psql", "postgresql")
	db := openPostgres(t)
	exec(t, db, "CREATE DATABASE whole")
	program := harness.Binary(t)
	h := document.Start(t, program)
	if h.Python = document.Python("psycopg2"); h.Python == "" && os.Getenv("TEST_TIER") != "" {
		t.Error("there is no python3 with the module psycopg2; run tools/install python-tools")
	}
	h.Env = append(h.Env, "PGHOST="+pg.sandbox.dir, "PGDATABASE=whole", "PGUSER=postgres", "PGSSLMODE=disable")
	for _, e := range []struct{ language, file string }{{"sh", "fenced_report.sh"}, {"python", "fenced_report.py"}} {
		code := strings.Split(example(t, e.file), "\n")
		if err := h.Run(&document.Block{Line: 1, Language: e.language, Code: code}); err != nil && !errors.Is(err, document.ErrSkip) {
			t.Errorf("%s: %v", e.file, err)
		}
	}
}
