package fencing

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"modernc.org/sqlite"

	"github.com/doubledutch-lock/doubledutch/client/fence"
)

const (
	postgresBlocked = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND application_name = current_setting('application_name')"
	// These statements are trivial, so one that is still running is blocked. innodb_trx would be
	// more precise, but it is not refreshed when polled more than ten times a second.
	mariaBlocked = "SELECT count(*) FROM information_schema.processlist WHERE db = DATABASE() AND id <> CONNECTION_ID() AND info RLIKE '^(SELECT|INSERT|UPDATE)'"
)

// A system is a database with a particular isolation level and driver settings.
type system struct {
	name    string
	open    func(t *testing.T, settings string) *sql.DB
	setting string // driver settings
	level   sql.IsolationLevel
	blocked string
	fence   fence.Fence
	dialect *strings.Replacer // applies the manual's notes for this database
}

// systems returns the documented databases, each with its default configuration first.
func systems() []system {
	postgres := system{"PostgreSQL", func(t *testing.T, _ string) *sql.DB { return openPostgres(t) }, "", 0, postgresBlocked, fence.PostgreSQL, strings.NewReplacer()}
	maria := system{"MariaDB", openMariaDBWith, "", 0, mariaBlocked, fence.MySQL, strings.NewReplacer("resource VARCHAR(512)", "resource VARBINARY(512)")}
	lite := system{"SQLite", openSQLiteWith, "_txlock=immediate", 0, "", fence.SQLite, strings.NewReplacer(" FOR UPDATE", "")}
	with := func(s system, name string, level sql.IsolationLevel, setting string) system {
		s.name, s.level, s.setting = s.name+", "+name, level, setting
		return s
	}
	return []system{
		postgres,
		with(postgres, "repeatable read", sql.LevelRepeatableRead, ""),
		with(postgres, "serializable", sql.LevelSerializable, ""),
		maria,
		with(maria, "rows found are counted", 0, "clientFoundRows=true"),
		// the default since 11.6
		with(maria, "snapshot isolation", 0, "innodb_snapshot_isolation=ON"),
		with(maria, "read committed", sql.LevelReadCommitted, ""),
		with(maria, "serializable", sql.LevelSerializable, ""),
		lite,
		with(lite, "deferred", 0, "_txlock=deferred"),
	}
}

// conflict reports whether err means that the transaction should be retried.
func conflict(err error) bool {
	var p *pgconn.PgError
	var m *mysql.MySQLError
	var l *sqlite.Error
	switch {
	case errors.As(err, &p):
		return p.Code == "40001"
	case errors.As(err, &m):
		return m.Number == 1020 || m.Number == 1213 // ER_CHECKREAD, ER_LOCK_DEADLOCK
	case errors.As(err, &l):
		return l.Code()&0xff == 5 // SQLITE_BUSY
	}
	return false
}

// atLevel starts every transaction at a fixed isolation level.
type atLevel struct {
	*sql.DB
	level sql.IsolationLevel
}

func (d atLevel) BeginTx(ctx context.Context, _ *sql.TxOptions) (*sql.Tx, error) {
	return d.DB.BeginTx(ctx, &sql.TxOptions{Isolation: d.level})
}

// statements returns the statements between BEGIN and COMMIT in a block.
func statements(t *testing.T, block string) []string {
	t.Helper()
	block = regexp.MustCompile("(?m)--.*$").ReplaceAllString(block, "")
	var all []string
	for s := range strings.SplitSeq(block, ";") {
		if s = strings.TrimSpace(s); s != "" {
			all = append(all, s)
		}
	}
	if len(all) < 4 || all[0] != "BEGIN" || all[len(all)-1] != "COMMIT" {
		t.Fatalf("the block is not a transaction: %q", all)
	}
	return all[1 : len(all)-1]
}

// transaction returns a writer that runs the documented statements, substituting the fencing token
// and the total. As the manual instructs, it aborts if a SELECT returns a newer fencing token.
func transaction(db fence.DB, steps []string, printedToken, printedTotal string) writer {
	return func(ctx context.Context, token, total int, beforeCommit func()) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // a no-op after Commit
		filled := strings.NewReplacer(printedToken, strconv.Itoa(token), printedTotal, strconv.Itoa(total))
		for _, step := range steps {
			step = filled.Replace(step)
			if !strings.HasPrefix(step, "SELECT") || strings.Contains(step, "take_fence") {
				if _, err := tx.ExecContext(ctx, step); err != nil {
					return err
				}
				continue
			}
			var seen int
			if err := tx.QueryRowContext(ctx, step).Scan(&seen); err != nil {
				return err
			}
			if seen > token {
				return errStale
			}
		}
		if beforeCommit != nil {
			beforeCommit()
		}
		return tx.Commit()
	}
}

const (
	selectTotal = "SELECT total FROM reports WHERE month = '2026-11'"
	deleteTotal = "DELETE FROM reports WHERE month = '2026-11'"
	setTotal    = "UPDATE reports SET total = 200 WHERE month = '2026-11'"
	insertTotal = "INSERT INTO reports VALUES ('2026-11', 200)"
)

// onSystems runs test on each system of the given kinds, with the recipes' table in place.
func onSystems(t *testing.T, kinds []fence.Fence, test func(t *testing.T, s system, db atLevel)) {
	for _, s := range systems() {
		if !slices.Contains(kinds, s.fence) {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			db := atLevel{s.open(t, s.setting), s.level}
			exec(t, db.DB, "CREATE TABLE reports (month VARCHAR(7) PRIMARY KEY, total INT)", "INSERT INTO reports VALUES ('2026-11', 0)")
			test(t, s, db)
		})
	}
}

var all = []fence.Fence{fence.PostgreSQL, fence.MySQL, fence.SQLite}

func TestRecipePlainSQL(t *testing.T) {
	onSystems(t, all, func(t *testing.T, s system, db atLevel) {
		for part := range strings.SplitSeq(strings.TrimSpace(recipe(t, page, "sql fence")), "\n") {
			exec(t, db.DB, s.dialect.Replace(part))
		}
		steps := statements(t, s.dialect.Replace(recipe(t, page, "sql write")))
		creating := append([]string(nil), steps...)
		if creating[2] != setTotal {
			t.Fatalf("unexpected write statement in the recipe: %q", creating[2])
		}
		creating[2] = insertTotal
		write := withRetry(conflict, transaction(db, steps, "34", "200"))
		c := &contest{
			DB: db.DB, total: selectTotal, remove: deleteTotal, blocked: s.blocked,
			create: withRetry(conflict, transaction(db, creating, "34", "200")), hold: write, write: write,
		}
		c.run(t)
	})
}

func TestPackageFence(t *testing.T) {
	onSystems(t, all, func(t *testing.T, s system, db atLevel) {
		ok(t, s.fence.Create(t.Context(), db.DB))
		doing := func(change string) writer {
			return withRetry(conflict, func(ctx context.Context, token, total int, beforeCommit func()) error {
				return s.fence.Tx(ctx, db, "reports", uint64(token), func(tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, strings.Replace(change, "200", strconv.Itoa(total), 1))
					if beforeCommit != nil {
						beforeCommit()
					}
					return err
				})
			})
		}
		write := doing(setTotal)
		c := &contest{DB: db.DB, total: selectTotal, remove: deleteTotal, blocked: s.blocked, create: doing(insertTotal), hold: write, write: write}
		c.run(t)
	})
}

func TestRecipeRow(t *testing.T) {
	onSystems(t, []fence.Fence{fence.PostgreSQL, fence.SQLite}, func(t *testing.T, s system, db atLevel) {
		exec(t, db.DB, "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT, token BIGINT)")
		block := recipe(t, page, "sql row")
		write := withRetry(conflict, func(ctx context.Context, token, total int, beforeCommit func()) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }()
			res, err := tx.ExecContext(ctx, strings.NewReplacer("34", strconv.Itoa(token), "200", strconv.Itoa(total)).Replace(block))
			if err != nil {
				return err
			}
			if n, err := res.RowsAffected(); n == 0 {
				return errors.Join(errStale, err)
			}
			if beforeCommit != nil {
				beforeCommit()
			}
			return tx.Commit()
		})
		c := &contest{
			DB: db.DB, total: "SELECT balance FROM accounts WHERE id = 7", remove: "DELETE FROM accounts", blocked: s.blocked,
			create: write, hold: write, write: write,
		}
		c.run(t)
	})
}

func TestRecipeTrigger(t *testing.T) {
	onSystems(t, []fence.Fence{fence.PostgreSQL}, func(t *testing.T, s system, db atLevel) {
		exec(t, db.DB, recipe(t, page, "sql fence"), example(t, "take_fence.sql"))
		steps := statements(t, recipe(t, page, "postgresql triggered"))
		named := func(write writer) writer {
			return func(ctx context.Context, token, total int, beforeCommit func()) error {
				err := write(ctx, token, total, beforeCommit)
				if isState(err, "DD001") {
					return errors.Join(errStale, err)
				}
				return err
			}
		}
		write := withRetry(conflict, named(transaction(db, steps, "34", "200")))
		c := &contest{
			DB: db.DB, total: selectTotal, remove: "SELECT take_fence('reports', 38); " + deleteTotal, blocked: s.blocked,
			create: withRetry(conflict, named(transaction(db, []string{steps[0], insertTotal}, "34", "200"))), hold: write, write: write,
		}
		c.run(t)

		for _, write := range []string{setTotal, deleteTotal, insertTotal, "TRUNCATE reports", "WITH f AS (SELECT take_fence('reports', 99)) UPDATE reports SET total = 0 FROM f"} {
			if _, err := db.ExecContext(t.Context(), write); !isState(err, "DD000") {
				t.Errorf("%s, without the fence: %v", write, err)
			}
		}
		c.want(t, 39+secondOffset)
	})
}

func isState(err error, state string) bool {
	var e *pgconn.PgError
	return errors.As(err, &e) && e.Code == state
}

// Taking one lock's fence does not permit writes under another lock with a similar name.
func TestRecipeTriggerNames(t *testing.T) {
	t.Parallel()
	db := openPostgres(t)
	exec(t, db, "CREATE TABLE reports (month text)", recipe(t, page, "sql fence"), example(t, "take_fence.sql"))
	for _, name := range []string{"Reports", "reports ", "a/b", "ü", `it's`, `a\b`, strings.Repeat("x", 512)} {
		for _, taken := range []string{name, "reports"} {
			_, err := db.ExecContext(t.Context(), fmt.Sprintf(`DROP TABLE IF EXISTS other; CREATE TABLE other (x int);
				CREATE TRIGGER fenced BEFORE INSERT ON other FOR EACH STATEMENT EXECUTE FUNCTION demand_fence(%s);
				SELECT take_fence(%s, 1); INSERT INTO other VALUES (1)`, quoted(name), quoted(taken)))
			if taken == name && err != nil || taken != name && !isState(err, "DD000") {
				t.Errorf("the fence of %.20q for the table of %.20q: %v", taken, name, err)
			}
		}
	}
}

func quoted(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
