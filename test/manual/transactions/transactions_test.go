//go:build linux && clients

package transactions

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// The statements before which a holder can be paused, as any of the stacks spells them.
const (
	firstStatement  = `doubledutch_fence|counter`
	writeStatement  = `UPDATE "?counter`
	commitStatement = `(?i)\bCOMMIT\b`
)

var cases = []struct {
	name string
	run  func(*testing.T, *application)
}{
	{"concurrent increments all count", testConcurrentIncrements},
	{"the lock is held until the commit", testPauseBeforeCommit},
	{"a holder that lost its lease before it began writes nothing", testLossBeforeFirstStatement},
	{"a holder that lost its lease after it read overwrites nothing", testLossBeforeWrite},
}

func TestMain(m *testing.M) {
	prereq.ClearSettings()
	m.Run()
}

func TestExamples(t *testing.T) {
	db := startPostgres(t)
	serverProgram := filepath.Join(t.TempDir(), "doubledutch")
	must(t, harness.Build(serverProgram))

	for _, stack := range stacks {
		t.Run(stack.name, func(t *testing.T) {
			argv := stack.assemble(t)
			for _, c := range cases {
				t.Run(c.name, func(t *testing.T) { c.run(t, startApplication(t, argv, serverProgram, db)) })
			}
		})
	}
}

func testConcurrentIncrements(t *testing.T, app *application) {
	const callers = 50 // more than a default pool has connections, and fewer than PostgreSQL allows
	app.db.slowDownCommits(t)

	var increments []increment
	for range callers {
		increments = append(increments, app.increment())
	}
	for _, increment := range increments {
		must(t, increment.wait(t))
	}

	if got := app.db.query(t, "SELECT value FROM counter"); got != strconv.Itoa(callers) {
		t.Errorf("the counter is %s after %d increments", got, callers)
	}
}

func testPauseBeforeCommit(t *testing.T, app *application) {
	holder, resume := app.incrementUntil(t, commitStatement)
	if _, err := app.operator.TryLock(t.Context(), "counter"); !errors.Is(err, client.ErrHeld) {
		t.Errorf("TryLock before the commit returned %v, want ErrHeld", err)
	}

	resume()
	must(t, holder.wait(t))
}

func testLossBeforeFirstStatement(t *testing.T, app *application) {
	stale, resume := app.incrementUntil(t, firstStatement)
	app.breakLock(t)
	must(t, app.increment().wait(t))

	resume()
	err := stale.wait(t)
	if err == nil || !regexp.MustCompile(`(?i)stale|lost`).MatchString(err.Error()) {
		t.Errorf("the stale holder got %v, want a stale fencing token or a lost lease", err)
	}
	if got := app.db.writes(t); got != "1" {
		t.Errorf("got the writes %q, want only the newer holder's", got)
	}
}

func testLossBeforeWrite(t *testing.T, app *application) {
	stale, resume := app.incrementUntil(t, writeStatement)
	app.breakLock(t)
	newer := app.increment()
	await(t, "the newer holder has written, or waits at the fence", func() bool {
		return newer.hasEnded() || app.db.hasBlockedTransaction(t)
	})

	resume()
	_ = stale.wait(t) // it may report the loss even if it has committed
	must(t, newer.wait(t))

	// The stale holder either commits first, or notices the loss and rolls back.
	if got := app.db.writes(t); got != "1 2" && got != "1" {
		t.Errorf("got the writes %q, so one holder overwrote the other", got)
	}
}

func TestStatementReturnsTheNewestToken(t *testing.T) {
	db := startPostgres(t)
	db.reset(t)
	statement := printed(t, "statement")

	for _, step := range []struct {
		resource    string
		token, want int
	}{
		{"counter", 34, 34},
		{"counter", 34, 34},
		{"counter", 33, 34},
		{"counter", 35, 35},
		{"other", 1, 1},
	} {
		take := fmt.Sprintf("take('%s', %d)", step.resource, step.token)
		got := db.query(t, "PREPARE take AS "+statement+"; EXECUTE "+take)
		if got != strconv.Itoa(step.want) {
			t.Errorf("%s returned %s, want %d", take, got, step.want)
		}
	}
}
