package v1_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestInvalidFieldsAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, c := range []struct{ body, field string }{
			{`{"ttl":0}`, "ttl"},
			{`{"ttl":-1}`, "ttl"},
			{`{"ttl":"30"}`, "ttl"},
			{`{"ttl":true}`, "ttl"},
			{`{"ttl":null}`, "ttl"},
			{`{"ttl":[1]}`, "ttl"},
			{`{"ttl":1e400}`, "ttl"},
			{`{"ttl":1e99}`, "ttl"},
			{`{"wait":"x"}`, "wait"},
			{`{"wait":-1e300}`, "wait"},
			{`{"wait":1,"poll":0}`, "poll"},
			{`{"wait":1,"poll":-1}`, "poll"},
			{`{"wait":1,"poll":1e400}`, "poll"},
			{`{"wait":1,"poll":1e99}`, "poll"},
			{`{"wait":1,"poll":"5"}`, "poll"},
			{`{"wait":1,"poll":null}`, "poll"},
			{`{"wait":0,"poll":5}`, "poll"},
			{`{"poll":5}`, "poll"},
			{`{"lock_delay":-1}`, "lock_delay"},
			{`{"key":"short"}`, "key"},
			{`{"key":"!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!"}`, "key"},
			{`{"key":7}`, "key"},
			{`{"session":""}`, "session"},
			{`{"session":"` + key(1) + `","key":"` + key(1) + `"}`, "key"},
			{`{"session":"` + key(1) + `","ttl":5}`, "ttl"},
			{`{"mode":"Exclusive"}`, "mode"},
			{`{"mode":0}`, "mode"},
			{`{"slots":0}`, "slots"},
			{`{"slots":1.5}`, "slots"},
			{`{"slots":-1}`, "slots"},
			{`{"slots":1e2}`, "slots"},
			{`{"slots":4294967297}`, "slots"},
			{`{"slots":2,"mode":"shared"}`, "slots"},
			{`{"owner":7}`, "owner"},
			{`{"metadata":{}}`, "metadata"},
			{`{"TTL":30}`, "TTL"},
			{`{"Ttl":30}`, "Ttl"},
			{`{"lockDelay":1}`, "lockDelay"},
			{`{"ttl":1,"ttl":2}`, "ttl"},
			{`{"ttl":1,"\u0074tl":2}`, "ttl"},
			{`{"":1}`, ""},
			{`{"` + strings.Repeat("x", 100) + `":1}`, strings.Repeat("x", 24) + "…"},
		} {
			p := srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a", c.body)
			if f, _ := p["field"].(string); f != c.field {
				t.Errorf("%s: the field is %q, want %q", c.body, f, c.field)
			}
			if detail, _ := p["detail"].(string); c.field != "" && !strings.Contains(detail, c.field) {
				t.Errorf("%s: the detail does not name %q: %s", c.body, c.field, detail)
			}
		}
		if detail, _ := srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a", `{"owner":null}`)["detail"].(string); !strings.Contains(detail, "null") {
			t.Errorf("got detail %q, want it to mention null", detail)
		}
		if n := len(srv.Backend.Acquires()); n != 0 {
			t.Errorf("got %d acquires at the backend", n)
		}
	})
}

func TestInvalidBodiesAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, body := range []string{
			`{`, `[]`, `null`, `"x"`, `7`, `{} {}`, `{}x`, `{"ttl":30,}`, `{'ttl':30}`, "{\"owner\":\"\xff\"}", `{"ttl":+1}`,
			`{"ttl":NaN}`, `{"ttl":Infinity}`, "\xef\xbb\xbf{}", `{"owner":"\ud800"}`, ` `, strings.Repeat("[", 20000),
		} {
			srv.Problem(400, httpserver.CodeInvalidBody, "POST", "/v1/locks/a", body)
		}
		srv.Problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/a", `{"ttl":31622401}`)
		srv.Problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/a", `{"wait":31622401}`)
		srv.Problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/a", `{"owner":"`+strings.Repeat("o", 257)+`"}`)
		srv.Problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/a", `{"metadata":"`+strings.Repeat("o", 4097)+`"}`)
		srv.Problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/a", `{"owner":"a\u0000b"}`)
		srv.Problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/a", `{"slots":4294967295}`)
		srv.Problem(400, apierr.CodeInvalidName, "POST", "/v1/locks/..", ``)
		srv.Problem(400, apierr.CodeInvalidName, "POST", "/v1/locks/", ``)
		srv.Problem(400, apierr.CodeInvalidName, "GET", "/v1/locks/%00", ``)
		srv.Problem(400, apierr.CodeInvalidName, "DELETE", "/v1/locks/%FF", ``, "Lock-Key", key(1))
		srv.Problem(400, apierr.CodeInvalidName, "POST", "/v1/locks/./renew", `{"key":"`+key(1)+`"}`)
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a/renew", ``)
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a/renew", `{"key":"`+key(1)+`","ttl":31622401}`)
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a/renew", `{"key":"`+key(1)+`","wait":1}`)
		srv.Problem(413, httpserver.CodeBodyTooLarge, "POST", "/v1/locks/a", `{"metadata":"`+strings.Repeat("x", httpserver.MaxBody)+`"}`)
		for _, ct := range []string{"text/plain", "application/x-www-form-urlencoded", "application/json; charset=latin1", "application/jsonp", "/"} {
			srv.Problem(415, httpserver.CodeUnsupportedMedia, "POST", "/v1/locks/a", `{}`, "Content-Type", ct)
		}
		srv.OK("POST", "/v1/locks/a", `{}`, "Content-Type", "application/json; charset=UTF-8")
		srv.OK("POST", "/v1/locks/b", `{"\u0074tl":5}`, "Content-Type", "Application/JSON")
		if n := len(srv.Backend.Acquires()); n != 2 {
			t.Errorf("got %d acquires at the backend", n)
		}
	})
}

func TestV1Headers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Problem(400, apierr.CodeInvalidField, "DELETE", "/v1/locks/a", "")
		srv.Problem(400, apierr.CodeInvalidField, "DELETE", "/v1/locks/a", "", "Lock-Key", "short")
		srv.Problem(400, apierr.CodeInvalidField, "DELETE", "/v1/locks/a", "", "Lock-Key", key(1), "Lock-Session", "short")
		srv.Problem(400, apierr.CodeInvalidField, "DELETE", "/v1/locks/a", "", "Lock-Key", key(1), "Idempotency-Key", "1")
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a", "", "Idempotency-Key", "1")
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/sessions", "", "Idempotency-Key", "1")
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a/renew", `{"key":"`+key(1)+`"}`, "Idempotency-Key", "1")
		for _, n := range []string{"0", "-1", "+1", "1.0", "x", "18446744073709551616", "0x1", "8e03978e-40d5-43e8-bc93-6894a57f9324"} {
			srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a", `{"session":"`+key(1)+`"}`, "Idempotency-Key", n)
		}
		if n := len(srv.Backend.Acquires()); n != 0 {
			t.Errorf("got %d acquires at the backend", n)
		}
	})
}

func TestV1LimitsAndFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, c := range servertest.Failures {
			c.Inject(srv.Backend)
			p := srv.Problem(c.Status, c.Code, "POST", "/v1/locks/a", "")
			if detail, _ := p["detail"].(string); strings.Contains(detail, "private") {
				t.Errorf("the response leaks the internal cause: %v", p)
			}
			a := srv.Do("POST", "/v1/locks/a", "")
			if (a.Header.Get("Retry-After") != "") != (c.Status != 500) {
				t.Errorf("%d has Retry-After %q", c.Status, a.Header.Get("Retry-After"))
			}
			if c.Code == apierr.CodeUnknown && !strings.Contains(a.Body, "same key is safe") {
				t.Errorf("unexpected result: %s", a.Body)
			}
			srv.Problem(c.Status, c.Code, "POST", "/v1/sessions", "")
			if c.Code != apierr.CodeDiskFull { // a full disk does not affect renewals
				srv.Problem(c.Status, c.Code, "POST", "/v1/locks/a/renew", `{"key":"`+key(1)+`"}`)
			}
			srv.Backend.Reset()
		}
	})
}

func TestV1OutcomeCodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for outcome, code := range apierr.OutcomeCodes() {
			srv.Backend.RespondWith(locktable.Outcome{Code: outcome})
			srv.Problem(servertest.StatusOf(code), code, "POST", "/v1/locks/a", "")
		}
	})
}

func TestHeadIsGetWithoutBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, path := range []string{"/healthz", "/readyz", "/v1/locks", "/v1/locks/a", "/", "/openapi.json", "/metrics"} {
			if a := srv.Want(200, "", "HEAD", path, ""); a.Header.Get("Content-Length") == "" {
				t.Errorf("%s has no length", path)
			}
		}
	})
}
