//go:build linux && clients

package transactions

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// incrementTimeout is generous, because the first increment also waits for its framework to start.
const incrementTimeout = 3 * time.Minute

// An application is a running stack, with its own lock server and new tables.
type application struct {
	db       *database
	proxy    *proxy
	operator *client.Client
	call     func(drivers.Message) drivers.Message
}

func startApplication(t *testing.T, argv []string, db *database) *application {
	db.reset(t)
	proxy := startProxy(t, db.socket())

	mysqlAddress := harness.FreeAddresses(1)[0]
	server := harness.StartServer(t, harness.ServeCommand(serverProgram, "--mysql-listen", mysqlAddress)).URL
	operator, err := client.New([]string{server})
	must(t, err)
	t.Cleanup(func() { _ = operator.Close() })

	// A variable such as PGSERVICE would lead the application to the developer's own database.
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "PG") || strings.HasPrefix(variable, "SPRING_")
	})
	call := drivers.Start(t, cmd, []string{
		"DOUBLEDUTCH_SERVER=" + server,
		"LOCKS_MYSQL_ADDRESS=" + mysqlAddress,
		"PGHOST=127.0.0.1", fmt.Sprint("PGPORT=", proxy.port), "PGUSER=postgres", "PGDATABASE=postgres",
	})
	return &application{db: db, proxy: proxy, operator: operator, call: call}
}

// An increment is a call of the example that runs in the background.
type increment chan drivers.Message

func (app *application) increment() increment {
	reply := make(increment, 1)
	go func() { reply <- app.call(drivers.Message{}) }()
	return reply
}

// incrementUntil starts an increment, and pauses it before the first statement that matches pattern.
func (app *application) incrementUntil(t *testing.T, pattern string) (paused increment, resume func()) {
	t.Helper()
	resume = app.proxy.pauseAt(t, pattern)
	paused = app.increment()

	harness.EventuallyWithin(t, incrementTimeout, "the example sends "+pattern, func() bool { return app.proxy.hasPaused() || paused.hasEnded() })
	if paused.hasEnded() {
		t.Fatalf("the example ended before it sent %s; its error: %v", pattern, paused.wait(t))
	}
	return paused, resume
}

// breakLock force-releases the lock, which passes on at once.
func (app *application) breakLock(t *testing.T) {
	t.Helper()
	app.forceRelease(t, "reason=paused&now=true")
}

// stopHolder force-releases the lock, which passes on when its holder has stopped.
func (app *application) stopHolder(t *testing.T) {
	t.Helper()
	app.forceRelease(t, "reason=paused")
}

func (app *application) forceRelease(t *testing.T, query string) {
	t.Helper()
	_, err := app.operator.Call(t.Context(), client.Request{
		Method: http.MethodDelete,
		Path:   "/v1/locks/counter/holders?" + query,
	})
	must(t, err)
}

func (i increment) hasEnded() bool { return len(i) > 0 }

// wait returns the example's error. It may be called once.
func (i increment) wait(t *testing.T) error {
	t.Helper()
	harness.EventuallyWithin(t, incrementTimeout, "the increment has ended", i.hasEnded)
	if reply := <-i; reply["error"] != nil {
		return fmt.Errorf("the increment failed: %v", reply)
	}
	return nil
}
