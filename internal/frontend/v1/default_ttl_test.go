package v1_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// If the maximum TTL is below 30 seconds, it is also the default.
func TestDefaultTTLIsCappedByTheMaximum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		if g := srv.OK("POST", "/v1/locks/before", ""); g["ttl"] != 30.0 {
			t.Errorf("by default %v", g)
		}
		srv = servertest.Start(t)
		settings := locktable.DefaultSettings()
		settings.MaxTtl = int64(10 * time.Second)
		srv.Apply(command.FromConfigure(&command.Configure{Settings: settings}))
		srv.Acquire("seed")
		if c := srv.Want(200, "*", http.MethodGet, "/getlock?lockname=classic", "").JSON(t); c["lockacquired"] != true {
			t.Errorf("unexpected response: %v", c)
		}
		for _, path := range []string{"/v1/locks/a", "/v1/sessions"} {
			if g := srv.OK("POST", path, ""); g["ttl"] != 10.0 {
				t.Errorf("%s: %v", path, g)
			}
		}
		for _, name := range []string{"seed", "classic"} {
			srv.Await("a hold of 10 s on "+name, func(tb *locktable.Table) bool {
				l, _ := tb.Lock(name, 1)
				return len(l.Holders) == 1 && l.Holders[0].TTL == 10*time.Second
			})
		}
		// An explicit TTL above the maximum is still rejected.
		srv.Want(400, "*", "GET", "/getLock/b/30", "")
		srv.Problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/b", `{"ttl":30}`)
	})
}
