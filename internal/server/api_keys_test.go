package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestAuthenticationStaysOnAfterTheAPIKeyIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		oldKey := servertest.Bearer(servertest.CanaryAPIKey)

		srv.Server.ChangeAPIKey("", "")
		srv.Want(401, "*", "POST", "/v1/locks/a", "", oldKey...)
		srv.Want(401, "*", "POST", "/v1/locks/a", "")

		srv.Server.ChangeAPIKey("next", "")
		srv.OK("POST", "/v1/locks/a", "", servertest.Bearer("next")...)
	})
}
