package v1_test

import (
	"net/http"
	"runtime"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// An operator uses these routes when the queue is longest, and a read blocks the lock table.
func TestRoutesAboutHoldersDoNotCopyTheQueue(t *testing.T) {
	const (
		waiters  = 1000
		maxBytes = 100 * waiters // less than a description of each
	)
	echo := servertest.NewEcho(t)
	var entry []*command.Command
	for i := range 1 + waiters {
		entry = append(entry, command.FromAcquire(&command.Acquire{Name: "db", Key: key(i), Ttl: int64(time.Hour), Wait: -1}))
	}
	echo.ReadStale(func(table *locktable.Table, _ uint64, _ time.Duration) { table.Apply(0, entry) })

	for target, method := range map[string]string{
		"/v1/locks/db/holders?reason=stuck&now=true": http.MethodDelete,
		"/v1/locks/db/history":                       http.MethodGet,
	} {
		echo.Serve(method, target, "") // fills the caches
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		status, body, _ := echo.Serve(method, target, "")
		runtime.ReadMemStats(&after)

		if allocated := after.TotalAlloc - before.TotalAlloc; status != http.StatusOK || allocated > maxBytes {
			t.Errorf("%s %s: allocated %d bytes for %d %s", method, target, allocated, status, body)
		}
	}
}
