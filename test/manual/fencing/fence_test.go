package fencing

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/fence"
)

// databases lists the databases that package fence supports.
var databases = []struct {
	name  string
	fence fence.Fence
	open  func(t *testing.T) *sql.DB
	mark  func(n int) string // returns the placeholder for parameter n
	id    string             // an auto-increment column
}{
	{"PostgreSQL", fence.PostgreSQL, openPostgres, func(n int) string { return "$" + strconv.Itoa(n) }, "id serial PRIMARY KEY"},
	{"MariaDB", fence.MySQL, openMariaDB, func(int) string { return "?" }, "id INTEGER AUTO_INCREMENT PRIMARY KEY"},
	{"SQLite", fence.SQLite, openSQLite, func(int) string { return "?" }, "id INTEGER PRIMARY KEY AUTOINCREMENT"},
}

// A store is a fenced table that records every write.
type store struct {
	*sql.DB
	fence  fence.Fence
	insert string
}

// onEach runs test as a subtest for each database.
func onEach(t *testing.T, test func(t *testing.T, s *store)) {
	for _, d := range databases {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			s := &store{d.open(t), d.fence, "INSERT INTO writes (token, value) VALUES (" + d.mark(1) + ", " + d.mark(2) + ")"}
			for range 2 { // Create is idempotent
				if err := s.fence.Create(t.Context(), s.DB); err != nil {
					t.Fatal(err)
				}
			}
			exec(t, s.DB, "CREATE TABLE writes ("+d.id+", token BIGINT NOT NULL, value VARCHAR(100) NOT NULL)")
			test(t, s)
		})
	}
}

// write writes value through the fence.
func (s *store) write(ctx context.Context, resource string, token uint64, value string) error {
	return s.fence.Tx(ctx, s.DB, resource, token, s.inserting(ctx, token, value))
}

func (s *store) inserting(ctx context.Context, token uint64, value string) func(*sql.Tx) error {
	return func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, s.insert, int64(token), value)
		return err
	}
}

// values returns the values and fencing tokens that were written, in order.
func (s *store) values(t *testing.T) (values string, tokens []uint64) {
	t.Helper()
	rows, err := s.QueryContext(t.Context(), "SELECT token, value FROM writes ORDER BY id")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = rows.Close() }()
	var all []string
	for rows.Next() {
		var token int64
		var value string
		if err := rows.Scan(&token, &value); err != nil {
			t.Fatal(err)
		}
		all, tokens = append(all, value), append(tokens, uint64(token))
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return strings.Join(all, " "), tokens
}

func (s *store) want(t *testing.T, want string) {
	t.Helper()
	if got, _ := s.values(t); got != want {
		t.Errorf("got writes %q, want %q", got, want)
	}
}

func wantStale(t *testing.T, err error, newest uint64) {
	t.Helper()
	var stale *fence.StaleError
	if !errors.Is(err, fence.ErrStale) || !errors.As(err, &stale) || stale.Newest != newest {
		t.Errorf("got %v, want a stale token and %d as the newest", err, newest)
	}
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func TestStaleTokenIsRejected(t *testing.T) {
	onEach(t, func(t *testing.T, s *store) {
		ctx := t.Context()
		ok(t, s.write(ctx, "r", 33, "a"))
		ok(t, s.write(ctx, "r", 33, "b"))
		ok(t, s.write(ctx, "r", 34, "c"))
		wantStale(t, s.write(ctx, "r", 33, "late"), 34)
		ok(t, s.write(ctx, "r", 34, "d"))
		ok(t, s.write(ctx, "other", 1, "e"))
		ok(t, s.fence.Advance(ctx, s.DB, "r", 1<<53-1))
		wantStale(t, s.write(ctx, "r", 34, "late"), 1<<53-1)
		s.want(t, "a b c d e")
	})
}

// Resource names are compared byte by byte, regardless of the database's collation.
func TestResourceNamesAreComparedExactly(t *testing.T) {
	onEach(t, func(t *testing.T, s *store) {
		names := []string{"a", "A", "a ", " a", "á", "a\u0301", "a/b", "a'b", `a"b\`, "%", "ß", "ss", strings.Repeat("x", 512), strings.Repeat("x", 511)}
		for i, name := range names {
			if err := s.write(t.Context(), name, uint64(len(names)-i), strconv.Itoa(i)); err != nil {
				t.Errorf("%q: %v", name, err)
			}
		}
	})
}

func TestNothingIsWrittenAfterAnError(t *testing.T) {
	onEach(t, func(t *testing.T, s *store) {
		ctx, mine := t.Context(), errors.New("mine")
		err := s.fence.Tx(ctx, s.DB, "r", 50, func(tx *sql.Tx) error {
			return errors.Join(s.inserting(ctx, 50, "a")(tx), mine)
		})
		if !errors.Is(err, mine) {
			t.Errorf("got %v", err)
		}
		s.want(t, "")
		ok(t, s.write(ctx, "r", 1, "b")) // the fence did not advance to 50 either

		func() {
			defer func() { _ = recover() }()
			_ = s.fence.Tx(ctx, s.DB, "r", 51, func(*sql.Tx) error { panic("application panic") })
		}()
		ok(t, s.write(ctx, "r", 1, "c"))
		s.want(t, "b c")
		for _, bad := range []uint64{0, 1 << 53, 1<<64 - 1} {
			if err := s.write(ctx, "r", bad, "d"); err == nil || errors.Is(err, fence.ErrStale) {
				t.Errorf("token %d: %v", bad, err)
			}
		}
		s.want(t, "b c")
	})
}

// overlap starts a transaction with the first fencing token and, while it is open, another with the
// second. The first transaction's callback returns end. overlap returns both errors.
func overlap(t *testing.T, s *store, first, second uint64, end error) (err1, err2 error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	inside, resume, secondDone := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	go func() {
		<-inside
		secondDone <- s.write(ctx, "r", second, "second")
	}()
	err1 = s.fence.Tx(ctx, s.DB, "r", first, func(tx *sql.Tx) error {
		close(inside)
		go func() {
			// The second transaction must block while the first is open.
			select {
			case err := <-secondDone:
				t.Errorf("the second did not wait: %v", err)
				secondDone <- err
			case <-time.After(100 * time.Millisecond):
			}
			close(resume)
		}()
		<-resume
		return errors.Join(s.inserting(ctx, first, "first")(tx), end)
	})
	return err1, <-secondDone
}

func TestConcurrentTransactions(t *testing.T) {
	failed := errors.New("failed")
	for name, c := range map[string]struct {
		first, second uint64
		end           error
		stale         bool
		want          string
	}{
		"the older is first":                 {33, 34, nil, false, "first second"},
		"the newer is first":                 {34, 33, nil, true, "first"},
		"the newer is first and rolled back": {34, 33, failed, false, "second"},
		"the same holder":                    {33, 33, nil, false, "first second"},
	} {
		t.Run(name, func(t *testing.T) {
			onEach(t, func(t *testing.T, s *store) {
				ok(t, s.fence.Advance(t.Context(), s.DB, "r", 1)) // create the fence's row first
				err1, err2 := overlap(t, s, c.first, c.second, c.end)
				if !errors.Is(err1, c.end) {
					t.Errorf("the first: %v", err1)
				}
				if c.stale {
					wantStale(t, err2, c.first)
				} else {
					ok(t, err2)
				}
				s.want(t, c.want)
			})
		})
		t.Run(name+", on a new fence", func(t *testing.T) {
			onEach(t, func(t *testing.T, s *store) {
				_, err2 := overlap(t, s, c.first, c.second, c.end)
				if c.stale {
					wantStale(t, err2, c.first)
				} else {
					ok(t, err2)
				}
				s.want(t, c.want)
			})
		})
	}
}

// A stale transaction is rejected even if its snapshot predates the newer holder's write.
func TestStaleTokenIsRejectedWithOldSnapshot(t *testing.T) {
	onEach(t, func(t *testing.T, s *store) {
		ctx := t.Context()
		for i, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable} {
			if s.fence == fence.SQLite && level != sql.LevelSerializable {
				continue // SQLite has only this level
			}
			token := uint64(10 * (i + 1))
			ok(t, s.fence.Advance(ctx, s.DB, "r", token))
			tx, err := s.BeginTx(ctx, &sql.TxOptions{Isolation: level})
			if err != nil {
				t.Fatal(err)
			}
			var n int
			ok(t, tx.QueryRowContext(ctx, "SELECT COUNT(*) FROM writes").Scan(&n))
			ok(t, rollBackOn(tx, func() error { return s.fence.Advance(ctx, s.DB, "r", token+1) }))
			if err := s.fence.Take(ctx, tx, "r", token); err == nil {
				t.Errorf("%v: a stale fencing token was accepted", level)
			}
			_ = tx.Rollback()
		}
	})
}

// rollBackOn runs f, and rolls tx back if f appears to be blocked by it.
func rollBackOn(tx *sql.Tx, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-time.After(timeout / 2):
		return errors.Join(errors.New("the newer holder had to wait for a transaction that only reads"), tx.Rollback(), <-done)
	}
}

// With many concurrent writers, the fencing tokens of accepted writes never decrease.
func TestAcceptedTokensNeverDecrease(t *testing.T) {
	onEach(t, func(t *testing.T, s *store) {
		const writers, each, grants = 6, 25, 40
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		var all sync.WaitGroup
		for w := range writers {
			all.Go(func() {
				random := rand.New(rand.NewPCG(uint64(w), 1))
				for range each {
					token := 1 + random.Uint64N(grants)
					if err := s.write(ctx, "r", token, "x"); err != nil && !errors.Is(err, fence.ErrStale) {
						t.Errorf("token %d: %v", token, err)
					}
				}
			})
		}
		all.Wait()
		_, tokens := s.values(t)
		var newest uint64
		for i, token := range tokens {
			if token < newest {
				t.Errorf("write %d has token %d, after %d", i, token, newest)
			}
			newest = token
		}
		if len(tokens) == 0 || len(tokens) == writers*each {
			t.Errorf("%d of %d writes were accepted, want some but not all", len(tokens), writers*each)
		}
	})
}
