package fencing

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client/fence"
	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// saveInMariaDB writes a total through the Python client's fence. PostgreSQL is covered by the
// example scripts, and SQLite by the client's own tests.
const saveInMariaDB = `
import sys
import MySQLdb
from doubledutch import fence
socket, name, token, total = sys.argv[1:]
db = MySQLdb.connect(unix_socket=socket, user="root", db=name)
with fence.MYSQL.transaction(db, "report", int(token)) as cursor:
    cursor.execute("INSERT INTO report VALUES (1, %s) ON DUPLICATE KEY UPDATE total = %s", (total, total))
`

// The Python module and the Go package can contend for the same fence.
func TestPythonFenceInMariaDB(t *testing.T) {
	t.Parallel()
	python := document.Python("MySQLdb")
	if python == "" {
		prereq.Missing(t, "mysqlclient (tools/install protocol-clients)")
	}
	program := filepath.Join(t.TempDir(), "save.py")
	ok(t, os.WriteFile(program, []byte(saveInMariaDB), 0o600))
	db := openMariaDB(t)
	var name string
	ok(t, db.QueryRowContext(t.Context(), "SELECT DATABASE()").Scan(&name))
	exec(t, db, fence.MySQL.Schema(), "CREATE TABLE report (day INT PRIMARY KEY, total INT NOT NULL)")
	write := func(ctx context.Context, token, total int, _ func()) error {
		cmd := osexec.CommandContext(ctx, python, program, mariaSocket(), name, strconv.Itoa(token), strconv.Itoa(total))
		cmd.Env = environment("PYTHONPATH=../../../clients/python", "PYTHONDONTWRITEBYTECODE=1")
		out, err := cmd.CombinedOutput()
		if err != nil && strings.Contains(string(out), "is stale, the newest is") {
			return errStale
		} else if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}
	hold := func(ctx context.Context, token, total int, beforeCommit func()) error {
		return fence.MySQL.Tx(ctx, db, "report", uint64(token), func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO report VALUES (1, ?) ON DUPLICATE KEY UPDATE total = ?", total, total)
			beforeCommit()
			return err
		})
	}
	c := &contest{
		DB: db, total: "SELECT total FROM report WHERE day = 1", remove: "DELETE FROM report", blocked: mariaBlocked,
		create: hold, hold: hold, write: write,
	}
	c.run(t)
}
