//go:build linux && clients

package transactions

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// The statements before which a holder can be paused, as any of the stacks spells them.
const (
	firstStatement  = `doubledutch_fence|counter`
	beginStatement  = `(?i)\bBEGIN\b`
	writeStatement  = `(?i)UPDATE "?counter`
	commitStatement = `(?i)\bCOMMIT\b`
)

type testCase struct {
	name string
	run  func(*testing.T, *application)
}

// lockCases apply to every example.
var lockCases = []testCase{
	{"concurrent increments all count", testConcurrentIncrements},
	{"the lock is held until the commit", testPauseBeforeCommit},
}

// fenceCases apply to the examples that take a fence.
var fenceCases = []testCase{
	{"a holder that lost its lease before it began writes nothing", testLossBeforeFirstStatement},
	{"a holder that lost its lease after it read overwrites nothing", testLossBeforeWrite},
	{"ending the connection of a frozen holder fails only its call", testFrozenHolder},
}

// commitCases apply to the examples that ask the server before they commit.
var commitCases = []testCase{
	{"a holder that was told to stop before its commit rolls back", testStopBeforeCommit},
	{"a holder that lost its lock before its commit rolls back", testLossBeforeCommit},
}

var serverProgram string

func TestMain(m *testing.M) { os.Exit(harness.Main(m, harness.BuildInto(&serverProgram))) }

func TestExamples(t *testing.T) {
	db := startPostgres(t)

	for name, stack := range stacks {
		t.Run(name, func(t *testing.T) {
			argv := stack.build(t, stack.assemble(t))
			for _, c := range slices.Concat(lockCases, stack.cases) {
				t.Run(c.name, func(t *testing.T) { c.run(t, startApplication(t, argv, db)) })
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

	if got := app.db.Query(t, "SELECT value FROM counter"); got != strconv.Itoa(callers) {
		t.Errorf("the counter is %s after %d increments", got, callers)
	}
}

// testWrongOrder runs an application's variant that acquires its lock inside a transaction. Each
// increment must either be stored, or fail with the client's rejection.
func testWrongOrder(t *testing.T, argv []string, rejection string) {
	const callers = 40
	app := startApplication(t, append(argv, "wrong-order"), startPostgres(t))
	app.db.slowDownCommits(t)

	var increments []increment
	for range callers {
		increments = append(increments, app.increment())
	}

	confirmed := 0
	for _, increment := range increments {
		err := increment.wait(t)
		if err == nil {
			confirmed++
		} else if !strings.Contains(err.Error(), rejection) {
			t.Errorf("got %v, want the client's rejection", err)
		}
	}

	if got := app.db.Query(t, "SELECT value FROM counter"); got != strconv.Itoa(confirmed) {
		t.Errorf("the counter is %s after %d confirmed increments", got, confirmed)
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
	harness.Eventually(t, "the newer holder has written, or waits at the fence", func() bool {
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

func testStopBeforeCommit(t *testing.T, app *application) { testRollback(t, app, app.stopHolder) }

func testLossBeforeCommit(t *testing.T, app *application) { testRollback(t, app, app.breakLock) }

// testRollback ends a lease during its transaction. No newer holder comes, so the fence lets the
// transaction pass.
func testRollback(t *testing.T, app *application, endLease func(*testing.T)) {
	stale, resume := app.incrementUntil(t, firstStatement)
	endLease(t)

	resume()
	if err := stale.wait(t); err == nil || !strings.Contains(err.Error(), "LeaseLost") {
		t.Errorf("the stale holder got %v, want a lost lease", err)
	}
	if got := app.db.writes(t); got != "" {
		t.Errorf("got the writes %q, want none", got)
	}

	// The rollback must have left the connection, the fence and the lock usable.
	must(t, app.increment().wait(t))
	if got := app.db.writes(t); got != "1" {
		t.Errorf("got the writes %q, want only the next holder's", got)
	}
}

// testFrozenHolder follows the troubleshooting page.
func testFrozenHolder(t *testing.T, app *application) {
	frozen, resume := app.incrementUntil(t, writeStatement)
	app.breakLock(t)
	newer := app.increment()
	harness.Eventually(t, "the newer holder waits at the fence", func() bool { return app.db.hasBlockedTransaction(t) })

	blockers := app.db.Query(t, printed(t, troubleshootingPage, "blockers"))
	pid, _, found := strings.Cut(blockers, "|")
	if !found || strings.Contains(blockers, "\n") {
		t.Fatalf("got the blockers %q, want one", blockers)
	}
	app.db.Query(t, "SELECT pg_terminate_backend("+pid+")")
	must(t, newer.wait(t))

	resume()
	if frozen.wait(t) == nil {
		t.Error("the frozen holder reported success without its connection")
	}

	// The application must have survived, and must not reuse the dead connection.
	must(t, app.increment().wait(t))
	if got := app.db.writes(t); got != "1 2" {
		t.Errorf("got the writes %q, want those of the two later holders", got)
	}
}

// testLossBetweenChecks needs an application that checks its lock before and after it reads.
func testLossBetweenChecks(t *testing.T, app *application) {
	stale, resume := app.incrementUntil(t, beginStatement)
	app.breakLock(t)

	resume()
	if stale.wait(t) == nil {
		t.Error("the holder reported success without its lock")
	}
	if got := app.db.writes(t); got != "" {
		t.Errorf("got the writes %q, want none", got)
	}
}

func TestIdleTimeoutFreesTheFenceOfAFrozenHolder(t *testing.T) {
	db := startPostgres(t)
	db.reset(t)
	db.Query(t, "CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA public TO app; GRANT ALL ON doubledutch_fence TO app")
	db.Query(t, strings.Replace(printed(t, guide, "idle timeout"), "1min", "1s", 1))
	prepare := "PREPARE take AS " + printed(t, guide, "statement")

	// This holder takes the fence, and then waits for input that never comes.
	var output harness.Output
	frozen := db.Command("psql", "--no-psqlrc", "--username=app", "--dbname=postgres",
		"-c", prepare+"; BEGIN; EXECUTE take('counter', 33)", "-f", "-")
	frozen.Stdout = &output
	input, err := frozen.StdinPipe()
	must(t, err)
	must(t, frozen.Start())
	t.Cleanup(func() {
		_ = input.Close()
		_ = frozen.Wait()
	})
	harness.Eventually(t, "the holder has the fence", func() bool { return strings.Contains(output.String(), "33") })

	guard := fmt.Sprintf("SET lock_timeout = %d; ", harness.HangTimeout.Milliseconds())
	if got := db.Query(t, guard+prepare+"; EXECUTE take('counter', 34)"); got != "34" {
		t.Errorf("the next holder found the fencing token %s, want its own", got)
	}
}

func TestStatementReturnsTheNewestToken(t *testing.T) {
	db := startPostgres(t)
	db.reset(t)
	statement := printed(t, guide, "statement")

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
		got := db.Query(t, "PREPARE take AS "+statement+"; EXECUTE "+take)
		if got != strconv.Itoa(step.want) {
			t.Errorf("%s returned %s, want %d", take, got, step.want)
		}
	}
}

// The guide to testing warns of this.
func TestTestServerMakesTheTokensOfARunningServerStale(t *testing.T) {
	db := startPostgres(t)
	db.reset(t)
	prepare := "PREPARE take AS " + printed(t, guide, "statement")

	// writerOfNewServer returns a function that reports whether a new lease has passed the fence.
	writerOfNewServer := func() func() bool {
		dd, err := client.New([]string{harness.StartServer(t, harness.ServeCommand(serverProgram)).URL})
		must(t, err)
		t.Cleanup(func() { _ = dd.Close() })

		return func() bool {
			lease, err := dd.Lock(t.Context(), client.NewKey())
			must(t, err)
			token := strconv.FormatUint(lease.Token(), 10)
			return db.Query(t, prepare+"; EXECUTE take('counter', "+token+")") == token
		}
	}

	development := writerOfNewServer()
	if !development() || !writerOfNewServer()() {
		t.Fatal("the first fencing token of a server is stale")
	}
	if development() {
		t.Error("the running server still passes the fence, so the guide's warning is outdated")
	}
}
