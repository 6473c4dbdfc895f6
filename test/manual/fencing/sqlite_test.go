package fencing

import (
	"database/sql"
	"path/filepath"
	"testing"

	_ "modernc.org/sqlite"
)

// openSQLite returns a new database in which writers wait for each other.
func openSQLite(t *testing.T) *sql.DB { return openSQLiteWith(t, "") }

// openSQLiteWith is openSQLite with driver settings.
func openSQLiteWith(t *testing.T, settings string) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db")+"?_pragma=busy_timeout(60000)&_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)&"+settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}
