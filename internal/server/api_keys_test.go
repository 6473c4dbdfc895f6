package server_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

const (
	inheritedSecret = "ddt_inherited"
	ignoredKeyLine  = `level=ERROR msg="ignoring the API key, because it is an access token;`
	suspectKeyLine  = `level=WARN msg="the API key looks like an access token,`
)

// startWithKeys starts a server with the API keys, whose only access token is "web", with
// inheritedSecret and the permission.
func startWithKeys(t *testing.T, primary, secondary, permission string) *servertest.Server {
	t.Helper()
	srv := servertest.Start(t, func(config *server.Config) {
		config.APIKey = primary
		config.SecondaryAPIKey = secondary
	})
	srv.PutToken(servertest.NewToken("web", inheritedSecret, permission))
	srv.Server.ScreenAPIKeys(srv.Backend.AccessTokens())
	return srv
}

func changeKeys(t *testing.T, srv *servertest.Server, primary, secondary string) {
	t.Helper()
	if err := srv.Server.ChangeAPIKey(primary, secondary); err != nil {
		t.Fatal(err)
	}
}

// wantAdminStatus checks the status of a request that needs the admin permission.
func wantAdminStatus(srv *servertest.Server, secret string, status int) {
	srv.T.Helper()
	srv.Want(status, "*", "GET", "/v1/tokens", "", servertest.Bearer(secret)...)
}

func TestAccessTokenNeverBecomesAnAPIKey(t *testing.T) {
	const own = servertest.CanaryAPIKey
	for name, test := range map[string]struct {
		primary, secondary string
		isReload           bool
	}{
		"primary at the start":   {primary: inheritedSecret, secondary: own},
		"secondary at the start": {primary: own, secondary: inheritedSecret},
		"primary at a reload":    {primary: inheritedSecret, secondary: own, isReload: true},
		"secondary at a reload":  {primary: own, secondary: inheritedSecret, isReload: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var srv *servertest.Server
				if test.isReload {
					srv = startWithKeys(t, "earlier", "", "lock:web")
					changeKeys(t, srv, test.primary, test.secondary)
				} else {
					srv = startWithKeys(t, test.primary, test.secondary, "lock:web")
				}

				srv.OK("POST", "/v1/locks/web", "", servertest.Bearer(inheritedSecret)...)
				wantAdminStatus(srv, inheritedSecret, 403)
				wantAdminStatus(srv, own, 200)

				log := srv.Logs.String()
				if !strings.Contains(log, ignoredKeyLine) || !strings.Contains(log, "token=web") {
					t.Errorf("the log does not name the ignored access token:\n%s", log)
				}
				if strings.Contains(log, inheritedSecret) {
					t.Errorf("the log has the secret:\n%s", log)
				}
			})
		})
	}
}

func TestIgnoredAPIKeyKeepsAuthenticationOnWithoutAccessTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := startWithKeys(t, inheritedSecret, "", "lock:web")

		srv.RemoveToken("web") // as if through another node

		srv.Want(401, "*", "POST", "/v1/locks/web", "")
		srv.Want(401, "*", "POST", "/v1/locks/web", "", servertest.Bearer(inheritedSecret)...)
	})
}

func TestLastAdministratorIsRevokedOnlyWithAUsableAPIKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := startWithKeys(t, inheritedSecret, "", "admin")
		admin := servertest.Bearer(inheritedSecret)

		srv.Problem(servertest.StatusOf(apierr.CodeRefused), apierr.CodeRefused, "DELETE", "/v1/tokens/web", "", admin...)

		changeKeys(t, srv, servertest.CanaryAPIKey, "")
		srv.OK("DELETE", "/v1/tokens/web", "", admin...)
	})
}

func TestOtherAPIKeysWork(t *testing.T) {
	for key, wantWarning := range map[string]bool{servertest.CanaryAPIKey: false, "ddt_of-another-cluster": true} {
		synctest.Test(t, func(t *testing.T) {
			srv := startWithKeys(t, key, "", "lock:web")

			wantAdminStatus(srv, key, 200)

			log := srv.Logs.String()
			if strings.Contains(log, ignoredKeyLine) {
				t.Errorf("%s: the log says that the key is ignored:\n%s", key, log)
			}
			if strings.Contains(log, suspectKeyLine) != wantWarning {
				t.Errorf("%s: want a warning: %v; the log is:\n%s", key, wantWarning, log)
			}
		})
	}
}

// A cluster node reloads its keys while it waits for its peers.
func TestKeyThatIsReloadedWhileTheNodeOpensIsScreened(t *testing.T) {
	for name, isBeforeScreening := range map[string]bool{"before the screening": true, "after the screening": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t, servertest.WithAPIKey)
				srv.PutToken(servertest.NewToken("web", inheritedSecret, "lock:web"))
				known := srv.Backend.AccessTokens()
				synctest.Wait()

				srv.UseBackend(notCaughtUp{srv.Backend})
				if isBeforeScreening {
					changeKeys(t, srv, "next", inheritedSecret)
					srv.Server.ScreenAPIKeys(known)
				} else {
					srv.Server.ScreenAPIKeys(known)
					changeKeys(t, srv, "next", inheritedSecret)
				}
				srv.UseBackend(srv.Backend)

				wantAdminStatus(srv, "next", 200)
				wantAdminStatus(srv, inheritedSecret, 403)
				wantAdminStatus(srv, servertest.CanaryAPIKey, 401)
			})
		})
	}
}

func TestIgnoredAPIKeyStaysIgnoredAfterItsRevocation(t *testing.T) {
	const own = servertest.CanaryAPIKey
	for name, reloaded := range map[string]struct{ primary, secondary string }{
		"it stays the primary key":     {primary: inheritedSecret, secondary: own},
		"it becomes the secondary key": {primary: own, secondary: inheritedSecret},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := startWithKeys(t, inheritedSecret, "", "lock:web")
				srv.RemoveToken("web")

				changeKeys(t, srv, inheritedSecret, "earlier")
				changeKeys(t, srv, reloaded.primary, reloaded.secondary)

				wantAdminStatus(srv, inheritedSecret, 401)
				wantAdminStatus(srv, own, 200)
			})
		})
	}
}

func TestIgnoredAPIKeyIsForgottenOnceItIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := startWithKeys(t, inheritedSecret, "", "lock:web")
		srv.RemoveToken("web")

		changeKeys(t, srv, servertest.CanaryAPIKey, "")
		changeKeys(t, srv, inheritedSecret, "")

		wantAdminStatus(srv, inheritedSecret, 200)
	})
}
