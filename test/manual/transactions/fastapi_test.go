//go:build linux && clients

package transactions

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client"
)

func TestFastAPIDependency(t *testing.T) {
	db := startPostgres(t)
	fastapi := stacks["fastapi"]
	dir := fastapi.assemble(t)

	t.Run("releases the lock before the background tasks", func(t *testing.T) {
		app := startApplication(t, append(fastapi.build(t, dir), "background"), db)

		must(t, app.increment().wait(t))

		if got := db.writes(t); got != "1 10" {
			t.Errorf("got the writes %q, want the endpoint's and then the background task's", got)
		}
	})

	t.Run("gives up on a busy lock", func(t *testing.T) {
		app := startApplication(t, append(fastapi.build(t, dir), "no-retry"), db)
		_, err := app.operator.Lock(t.Context(), "counter", client.TTL(2*incrementTimeout))
		must(t, err)

		if err := app.increment().wait(t); err == nil || !strings.Contains(err.Error(), "503") {
			t.Errorf("got %v, want the status 503", err)
		}
		if got := db.writes(t); got != "" {
			t.Errorf("got the writes %q, want none", got)
		}
	})
}
