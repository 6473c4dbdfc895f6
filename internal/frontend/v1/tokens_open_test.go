package v1_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// The server contacts an issuer only when a client presents one of its OIDC tokens, which none does here.
func TestOnlyAnOpenAccessTokenIsLoggedAndMeasured(t *testing.T) {
	for project, isOpen := range map[string]bool{"acme/web": false, "acme*": true} {
		synctest.Test(t, func(t *testing.T) {
			srv := servertest.Start(t, servertest.WithAPIKey)
			body := `{"rights":["lock:*"],"issuer":"https://gitlab.com","claims":{"project_path":["` + project + `"]}}`
			srv.OK("POST", "/v1/tokens/ci", body, servertest.Bearer(servertest.CanaryAPIKey)...)

			if got := strings.Contains(srv.Logs.String(), "open to other customers"); got != isOpen {
				t.Errorf("%s: the server log has a warning: %v, want %v", project, got, isOpen)
			}
			if got := srv.Metric("token_finding", "token_open", "ci") == 1; got != isOpen {
				t.Errorf("%s: the gauge reports it: %v, want %v", project, got, isOpen)
			}
		})
	}
}
