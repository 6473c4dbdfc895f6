package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/audit"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

const stopA = "/v1/locks/a/holders?owner=ann&reason=hangs"

// wantAccepted sends a DELETE that must leave a stopping lease with a TTL of 20 seconds.
func wantAccepted(srv *servertest.Server, fields, path string, headers ...string) {
	srv.T.Helper()
	response := srv.Want(202, "*", "DELETE", path, "", headers...).JSON(srv.T)
	wantFields(srv.T, response, fields)
	if left, _ := response["expires_in"].(float64); left < 19 || left > 20 {
		srv.T.Fatalf("got expires_in %v, want about 20", left)
	}
}

func wantStopping(t *testing.T, holder map[string]any, want string) {
	t.Helper()
	if got := fmt.Sprint(holder["stopping"]); got != want {
		t.Errorf("got stopping %s, want %s", got, want)
	}
}

func TestForceReleaseWaitsForTheHolder(t *testing.T) {
	withKey := []string{"Lock-Key", key(1)}
	for name, end := range map[string]func(srv *servertest.Server){
		"release by name": func(srv *servertest.Server) {
			srv.Problem(409, apierr.CodeBroken, "DELETE", "/v1/locks/a", "", withKey...)
		},
		"release by lock key": func(srv *servertest.Server) {
			srv.Problem(409, apierr.CodeBroken, "DELETE", "/v1/holds", "", withKey...)
		},
		"now":    func(srv *servertest.Server) { srv.Want(200, `{"broken":1}`, "DELETE", stopA+"&now=true", "") },
		"expiry": func(*servertest.Server) { time.Sleep(21 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t)
				srv.OK("POST", "/v1/locks/a", `{"ttl":20,"owner":"old","key":"`+key(1)+`"}`)
				enqueue(srv, "a", 2, `"owner":"next"`)
				events := openStream(srv, "/v1/locks/a/events")

				for range 2 {
					wantAccepted(srv, "broken=1", stopA)
				}
				srv.Problem(409, apierr.CodeBroken, "POST", "/v1/holds/renew", `{"key":"`+key(1)+`"}`)
				srv.Problem(409, apierr.CodeBroken, "GET", "/v1/holds", "", withKey...)
				for _, path := range []string{"/v1/locks/a", "/v1/locks/a/history"} {
					wantStopping(t, parts(t, srv.OK("GET", path, ""), "holders")[0], "map[by:ann reason:hangs]")
				}

				end(srv)

				wantFields(t, parts(t, srv.OK("GET", "/v1/locks/a", ""), "holders")[0], "owner=next")
				for _, event := range []string{"stopping", "revoked", "granted"} {
					wantEvent(srv, events, event, "a")
				}
			})
		})
	}
}

func TestRejectedRenewalSaysWhetherTheLeaseIsStopping(t *testing.T) {
	for _, tc := range []struct{ name, acquire, stop, renew string }{
		{"lock", "/v1/locks/a", stopA, "/v1/locks/a/renew"},
		{"lock key", "/v1/locks/a", stopA, "/v1/holds/renew"},
		{"task", "/v1/tasks/a", "/v1/tasks/a?token=1", "/v1/tasks/a/renew"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t)
				body := `{"key":"` + key(1) + `"}`
				srv.OK("POST", tc.acquire, body)

				srv.Want(202, "*", "DELETE", tc.stop, "")
				wantFields(t, srv.Want(409, "*", "POST", tc.renew, body).JSON(t), "stopping=true")

				srv.Want(200, "*", "DELETE", tc.stop+"&now=true", "")
				srv.OK("POST", tc.acquire, "")
				if problem := srv.Want(409, "*", "POST", tc.renew, body).JSON(t); problem["stopping"] != nil {
					t.Errorf("another client has the lease, but the error is %v", problem)
				}
			})
		})
	}
}

func TestForceReleaseOfSeveralHoldersNeedsAFencingToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		fillSemaphore(srv)

		problem := srv.Problem(400, apierr.CodeInvalidField, "DELETE", "/v1/locks/gpu/holders?reason=dead&owner=ann&now=true", "")

		wantDetail(t, problem, "token=3 for all")
		wantSemaphoreHolders(srv, "ann bob cat")
	})
}

func TestKeysOfAReentrantLeaseAreOneHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		inSession := fmt.Sprintf(`{"session":%q}`, srv.OK("POST", "/v1/sessions", "")["id"])
		for range 2 {
			srv.OK("POST", "/v1/locks/a", inSession)
		}

		srv.Want(202, "*", "DELETE", stopA, "")
	})
}

func TestHolderShowsItsLockDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("a", 1, `"lock_delay":15`)

		wantFields(t, parts(t, srv.OK("GET", "/v1/locks/a", ""), "holders")[0], "lock_delay=15")
	})
}

func TestDeletingARunningTaskWaitsForItsClaimant(t *testing.T) {
	const forget = "/v1/tasks/job?token=1"
	for name, end := range map[string]func(srv *servertest.Server){
		"report": func(srv *servertest.Server) { srv.Do("POST", "/v1/tasks/job/fail", `{"key":"`+key(1)+`"}`) },
		"now":    func(srv *servertest.Server) { srv.Want(200, `{"forgotten":true}`, "DELETE", forget+"&now=true", "") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t)
				srv.OK("POST", "/v1/tasks/job", `{"ttl":20,"key":"`+key(1)+`"}`)
				events := openStream(srv, "/v1/tasks/job/events")

				wantAccepted(srv, "forgotten=true", forget)
				wantStopping(t, srv.OK("GET", "/v1/tasks/job", ""), "map[reason:the task was deleted]")
				wantEvent(srv, events, "task_stopping", "job")

				end(srv)

				srv.Problem(404, apierr.CodeNoTask, "GET", "/v1/tasks/job", "")
			})
		})
	}
}

func TestSuccessOfAStoppingClaimIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		admin := bearer(servertest.CanaryAPIKey)
		web := bearer(createToken(srv, "web", `"rights":["task:*"]`, admin))
		report := `{"key":"` + key(1) + `"}`
		srv.OK("POST", "/v1/tasks/job", `{"ttl":20,"key":"`+key(1)+`"}`, web...)
		wantAccepted(srv, "ended=1", "/v1/tokens/web/sessions", admin...)

		problem := srv.Problem(409, apierr.CodeNotClaimant, "POST", "/v1/tasks/job/complete", report, web...)
		if detail := fmt.Sprint(problem["detail"]); !strings.Contains(detail, "its access token's sessions were ended") {
			t.Errorf("the error %q does not name the cause", detail)
		}

		srv.Problem(409, apierr.CodeNotClaimant, "POST", "/v1/tasks/job/complete", report, web...)
		wantFields(t, srv.OK("POST", "/v1/tasks/job", "", admin...), "status=claimed attempt=2")
	})
}

func TestEndingSessionsStopsPlainLeasesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const path = "/v1/tokens/web/sessions"
		srv := servertest.Start(t, servertest.WithAPIKey)
		admin := bearer(servertest.CanaryAPIKey)
		web := bearer(createToken(srv, "web", `"rights":["lock:*"]`, admin))
		srv.OK("POST", "/v1/locks/a", `{"ttl":20}`, web...)

		wantAccepted(srv, "ended=1", path, admin...)
		srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/a", "", admin...)

		srv.Want(200, `{"ended":1}`, "DELETE", path+"?now=true", "", admin...)
		srv.OK("POST", "/v1/locks/a", "", admin...)
	})
}

func TestAuditLogSaysThatLeasesAreStopping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.StartAudited(t)
		ops, web := bearer(servertest.OpsSecret), bearer(servertest.WebSecret)
		srv.OK("POST", "/v1/locks/a", "", ops...)
		srv.OK("POST", "/v1/locks/web%2Fb", "", web...)

		srv.Want(202, "*", "DELETE", stopA, "", ops...)
		srv.WantLastLine(audit.Line{
			Action: "break", Name: "a", Detail: "tokens up to 1, stopping", Who: "token ops", Owner: "ann", Reason: "hangs",
			Protocol: "http", Outcome: "done", Holds: 1,
		})

		srv.Want(202, "*", "DELETE", "/v1/tokens/web/sessions", "", bearer(servertest.CanaryAPIKey)...)
		srv.WantLastLine(audit.Line{
			Action: "end_sessions", Name: "web", Detail: "stopping", Who: "api key", Protocol: "http", Outcome: "done", Holds: 1,
		})
	})
}

// A value that is not understood must not be taken for either choice.
func TestNowMustBeTrueOrFalse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, path := range []string{stopA + "&", "/v1/tasks/job?", "/v1/tokens/web/sessions?"} {
			for now := range strings.FieldsSeq("now now=1 now=yes now=true&now=false") {
				wantFields(t, srv.Problem(400, apierr.CodeInvalidField, "DELETE", path+now, ""), "field=now")
			}
		}
	})
}
