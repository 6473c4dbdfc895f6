package server_test

import (
	"bufio"
	"bytes"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/api"
	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/console"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestHealthAndReadiness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Want(200, "ok", "GET", "/healthz", "")
		srv.Want(200, "ok", "GET", "/readyz", "")
		srv.Backend.SetNotReady("no leader")
		srv.Want(200, "ok", "GET", "/healthz", "")
		a := srv.Want(503, "No leader.", "GET", "/readyz", "")
		if a.Header.Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
		srv.Server.MarkStopping()
		srv.Want(503, "The server is shutting down.", "GET", "/readyz", "")
	})
}

func TestOnlyAFailedReadinessProbeClosesItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const probe = "GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n"
		srv := servertest.Start(t)
		conn := srv.Dial()
		servertest.RoundTrip(t, conn, probe)

		srv.Backend.SetNotReady("no leader")
		servertest.Send(t, conn, probe)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		if response.StatusCode != http.StatusServiceUnavailable || !response.Close {
			t.Errorf("got status %d and close=%t, want 503 and true", response.StatusCode, response.Close)
		}
	})
}

func TestDocumentIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		if a := srv.Get("/openapi.json"); a.Body != string(api.JSON) {
			t.Error("the served document differs from the embedded one")
		}
		if a := srv.Get("/openapi.yaml"); a.Body != string(api.YAML) || a.Header.Get("Content-Type") != "application/yaml" {
			t.Error("the served document differs from the embedded one")
		}
	})
}

func TestFrontPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		if a := srv.Get("/"); !strings.Contains(a.Body, "curl http://"+srv.Addr+"/getLock/my-lock\n") {
			t.Errorf("unexpected result: %s", a.Body)
		}
		a := srv.Get("/", "Accept", "text/html,*/*", "Host", "localhost:<script>")
		if !strings.HasPrefix(a.Body, "<!doctype html>") || strings.Contains(a.Body, "localhost") || a.Header.Get("Content-Security-Policy") != console.Policy {
			t.Errorf("unexpected result: %v %s", a.Header, a.Body)
		}
		// Every file that the page refers to is served.
		for _, file := range regexp.MustCompile(`"(console/[^"]+)"`).FindAllStringSubmatch(a.Body, -1) {
			if f := srv.Get("/" + file[1]); f.Status != 200 || f.Header.Get("Content-Security-Policy") != console.Policy {
				t.Errorf("%s: %d %v", file[1], f.Status, f.Header)
			}
		}
		srv.Problem(404, httpserver.CodeNotFound, "GET", "/console/console.go", "")
	})
}

// The limits span more than one batch.
func TestMetricsCountAllLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for i := range server.LimitsStep + 1 {
			out, err := srv.Backend.Backend.Propose(t.Context(), command.FromPutLimit(&command.PutLimit{Name: fmt.Sprint(i), Slots: 1}))
			if err != nil || out.Code != locktable.Done {
				t.Fatal(out, err)
			}
		}
		srv.OK("POST", "/v1/locks/999", "{}") // the last one
		if text := srv.Get("/metrics").Body; !strings.Contains(text, `doubledutch_limits{full="false"} 1000`) || !strings.Contains(text, `doubledutch_limits{full="true"} 1`) {
			t.Error("some limits are not counted")
		}
	})
}

func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		k := srv.Acquire("canary-name-1")
		srv.Want(200, "false", "GET", "/getLock/canary-name-1?timeout=0.01", "")
		srv.Want(200, "false", "GET", "/getLock/canary-name-1", "")
		srv.OK("POST", "/v1/locks/canary-name-2", `{"mode":"shared"}`)
		srv.OK("POST", "/v1/locks/canary-name-3", `{"slots":2}`)
		srv.OK("PUT", "/v1/limits/api-3", `{"slots":1}`)
		srv.OK("POST", "/v1/locks/api-3", `{}`)
		srv.OK("PUT", "/v1/limits/api-4", `{"slots":1,"per":60}`)
		srv.OK("POST", "/v1/locks/api-4", `{}`)
		srv.OK("PUT", "/v1/limits/api-5", `{"slots":1}`)
		srv.OK("POST", "/v1/sessions", "")
		srv.Want(200, "released", "GET", "/releaseLock/canary-name-1/"+k, "")
		srv.Want(404, "*", "GET", "/canary-name", "")
		text := srv.Get("/metrics").Body
		for _, want := range []string{
			`doubledutch_grants_total{mode="exclusive"} 1`, `doubledutch_grants_total{mode="shared"} 1`, `doubledutch_grants_total{mode="semaphore"} 2`,
			`doubledutch_refusals_total{code="held"} 1`, `doubledutch_timeouts_total 1`, `doubledutch_releases_total 1`, `doubledutch_expiries_total 0`,
			`doubledutch_hold_seconds_count 1`, `doubledutch_wait_seconds_count 0`, `doubledutch_held_locks 4`, `doubledutch_locks 5`, `doubledutch_holders 4`,
			`doubledutch_grants_total{mode="rate"} 1`, `doubledutch_limits{full="true"} 2`, `doubledutch_limits{full="false"} 1`,
			`doubledutch_waiters 0`, `doubledutch_sessions 1`, `doubledutch_spent_keys 1`, `doubledutch_disk_full 0`, `doubledutch_ready 1`,
			`doubledutch_http_requests_total{route="GET /getLock/{name}",status="2xx"} 3`, `doubledutch_http_requests_total{route="none",status="4xx"} 1`,
			`doubledutch_connections_refused_total{bound="total"} 0`, "doubledutch_pending_commands 0", "doubledutch_disk_stall_seconds 0", "doubledutch_commit_latency_seconds_count", "doubledutch_batch_commands_bucket", "go_goroutines", "process_open_fds",
			`doubledutch_http_request_seconds_count{route="POST /v1/sessions"} 1`, "doubledutch_undelivered_grants_total 0",
		} {
			if !strings.Contains(text, want) {
				t.Errorf("%s is missing", want)
			}
		}
		if strings.Contains(text, "canary") {
			t.Error("a name is in the metrics")
		}
	})
}

// The number of series must not depend on the names, paths and methods that clients use.
func TestMetricsStaySmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Acquire("a")
		before := strings.Count(srv.Get("/metrics").Body, "\n")
		for i := range 60 {
			srv.Acquire(fmt.Sprintf("n%d", i))
			srv.Get(fmt.Sprintf("/nowhere/%d", i))
			srv.Do(fmt.Sprintf("M%d", i), "/v1/locks", "")
		}
		if after := strings.Count(srv.Get("/metrics").Body, "\n"); after != before {
			t.Errorf("%d lines, then %d", before, after)
		}
	})
}

func TestPanicBecomesInternalError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Backend.Panics.Store(true)
		srv.Problem(500, apierr.CodeInternal, "POST", "/v1/sessions", `{"id":"`+servertest.CanarySession+`"}`)
		srv.Want(500, "Internal server error. See the server log for details.", "GET", "/releaseLock/canary-name/"+servertest.CanaryKey, "")
		srv.Want(500, `{"servername":"DoubleDutch/test","error":"Internal server error. See the server log for details."}`, "DELETE", "/releaselock?lockname=canary-name&token="+servertest.CanaryKey, "")
		srv.Backend.Panics.Store(false)
		srv.Acquire("a")
		log := srv.Logs.String()
		if strings.Count(log, "request handler panicked") != 3 || !strings.Contains(log, "releaseHolds") && !strings.Contains(log, "openSession") {
			t.Errorf("want three panics with their stack in the log, got %s", log)
		}
		// The server's cleanup checks that the canaries are not in the log.
	})
}

// The requests carry secrets in valid and invalid positions. The test server checks that none of
// them appears in the log, the metrics or an error response.
func TestSecretsAreNeverLoggedOrEchoed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		auth := []string{"Authorization", "Bearer " + servertest.CanaryAPIKey}
		for _, c := range [][3]string{
			{"GET", "/getLock/canary-name?auth=" + servertest.CanaryAPIKey, ""},
			{"GET", "/releaseLock/canary-name/" + servertest.CanaryKey, ""},
			{"GET", "/releaseLock/" + servertest.CanaryKey + "/x/y", ""},
			{"GET", "/getlock?lockname=canary-name&auth=" + servertest.CanaryAPIKey, ""},
			{"GET", "/getlock?token=" + servertest.CanaryKey + "&lockname=", ""},
			{"POST", "/v1/locks/canary-name", `{"key":"` + servertest.CanaryKey + `","session":"` + servertest.CanarySession + `"}`},
			{"POST", "/v1/locks/canary-name", `{"` + servertest.CanaryKey + `":1}`},
			{"POST", "/v1/locks/canary-name", `{"` + servertest.CanaryKey + `":1,"` + servertest.CanaryKey + `":1}`},
			{"POST", "/v1/locks/canary-name", `{"mode":"` + servertest.CanaryKey + `"}`},
			{"POST", "/v1/locks/canary-name", servertest.CanaryKey},
			{"POST", "/v1/locks/canary-name/renew", `{"key":"` + servertest.CanaryKey + `"}`},
			{"POST", "/v1/sessions", `{"id":"` + servertest.CanarySession + `"}`},
			{"POST", "/v1/sessions/" + servertest.CanarySession + "/renew", ""},
			{"DELETE", "/v1/sessions/" + servertest.CanarySession, ""},
			{"GET", "/v1/sessions/" + servertest.CanarySession, ""},
			{"GET", "/v1/locks?" + servertest.CanaryKey + "=1", ""},
			{"GET", "/v1/locks?cursor=" + servertest.CanaryKey, ""},
			{servertest.CanaryKey, "/v1/locks", ""},
		} {
			srv.Do(c[0], c[1], c[2], append(auth, "Lock-Key", servertest.CanaryKey, "Lock-Session", servertest.CanarySession)...)
		}
		srv.Raw("GET /getLock/canary-name/" + servertest.CanaryKey + " HTTP/1.1\r\n\r\n")
		srv.Raw("GET /" + servertest.CanaryKey + "%zz HTTP/1.1\r\nHost: " + servertest.CanaryKey + "\r\nX: \x00" + servertest.CanaryKey + "\r\n\r\n")
		srv.Raw(servertest.CanaryKey + "\r\n\r\n")
		if !bytes.Contains([]byte(srv.Logs.String()), []byte("route=/releaseLock/{name}/{key}")) {
			t.Error("the requests were not logged at all")
		}
	})
}
