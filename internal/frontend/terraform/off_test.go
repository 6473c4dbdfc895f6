package terraform_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestRoutesAreOffWithoutTheirFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, func(c *server.Config) { c.Terraform = false })

		for _, method := range []string{"LOCK", "UNLOCK"} {
			if got := srv.Do(method, "/terraform/prod", one); got.Status != 404 || !strings.Contains(got.Body, "--terraform") {
				t.Errorf("%s: got the status %d and %s, want an error that names the flag", method, got.Status, got.Body)
			}
		}
	})
}
