package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// The raw requests that each proxy sends. In each case the proxy's client sent a POST with a body,
// its own Authorization header, and a query that tries to choose the lock.
var proxyRequests = map[string]string{
	// auth_request: an HTTP/1.0 GET without a body, but with the client's Content-Length unless the
	// configuration clears it.
	"nginx": "GET /v1/forward-auth?name=report&auth={key} HTTP/1.0\r\nHost: localhost:7333\r\nX-Original-URI: /data?name=mine\r\nConnection: close\r\n" +
		"Content-Length: 70000\r\nContent-Type: application/json\r\nAuthorization: Bearer of-the-client\r\nSec-Fetch-Site: cross-site\r\nExpect: 100-continue\r\nLock-Token: {token}\r\n\r\n",
	// ForwardAuth: a GET to a fixed URL, with the client's request in the X-Forwarded headers.
	"Traefik": "GET /v1/forward-auth?name=report&auth={key} HTTP/1.1\r\nHost: localhost:7333\r\nUser-Agent: curl/8.5.0\r\nAccept: */*\r\nAuthorization: Bearer of-the-client\r\n" +
		"Lock-Token: {token}\r\nX-Forwarded-For: 192.0.2.7\r\nX-Forwarded-Host: app.example\r\nX-Forwarded-Method: POST\r\nX-Forwarded-Port: 443\r\nX-Forwarded-Proto: https\r\n" +
		"X-Forwarded-Server: 4f1c\r\nX-Forwarded-Uri: /data?name=mine\r\nX-Real-Ip: 192.0.2.7\r\nAccept-Encoding: gzip\r\n\r\n",
	// ext_authz over HTTP: the client's method, with its path appended to the prefix.
	// headers_to_add overrides the client's headers.
	"Envoy": "POST /v1/forward-auth/data//x%2F..%2Fy/../z?name=mine&name=more&auth=of-the-client HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\nlock-token: {token}\r\n" +
		"lock-name: report\r\nauthorization: Bearer {key}\r\nx-envoy-internal: true\r\nx-forwarded-for: 192.0.2.7\r\nx-envoy-expected-rq-timeout-ms: 200\r\n\r\n",
}

func TestForwardAuthWithEachProxy(t *testing.T) {
	for proxy, request := range proxyRequests {
		for _, apiKey := range []string{"", servertest.CanaryAPIKey} {
			t.Run(fmt.Sprintf("%s, key %t", proxy, apiKey != ""), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					srv := servertest.Start(t, func(c *server.Config) { c.APIKey = apiKey })
					ask := func(token, apiKey string, status int, want string) {
						t.Helper()
						a := servertest.RoundTrip(srv.T, srv.Dial(), strings.NewReplacer("{token}", token, "{key}", apiKey).Replace(request))
						if a.Status != status || !strings.Contains(a.Body, want) {
							t.Errorf("token %q: %d %q", token, a.Status, a.Body)
						}
						if status == 200 && (a.Body != "" || a.Header.Get("Lock-Name") != "report" || a.Header.Get("Lock-Token") != token) {
							t.Errorf("token %q: %v %q", token, a.Header, a.Body)
						}
					}
					bearer := []string{"Authorization", "Bearer " + apiKey}
					g := srv.Do("POST", "/v1/locks/report", `{"key":"`+key(1)+`"}`, bearer...).JSON(t)
					m := srv.Do("POST", "/v1/locks/mine", `{"key":"`+key(2)+`"}`, bearer...).JSON(t)
					token, mine := fmt.Sprintf("%.0f", g["token"]), fmt.Sprintf("%.0f", m["token"])
					ask(token, apiKey, 200, "")
					ask(mine, apiKey, 403, `"code":"stale_token"`) // valid, but for another lock
					for _, bad := range []string{"0", "-1", "1e3", "x", "9007199254740993", token + "," + token} {
						ask(bad, apiKey, 403, `"code":"stale_token"`)
					}
					ask("", apiKey, 401, `"code":"token_missing"`)
					if apiKey != "" {
						ask(token, "wrong", 401, `"code":"unauthorized"`)
					}
					srv.Do("DELETE", "/v1/locks/report", "", append(bearer, "Lock-Key", key(1))...)
					ask(token, apiKey, 403, `"code":"stale_token"`)
				})
			})
		}
	}
}

func TestForwardAuth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		token := fmt.Sprintf("%.0f", srv.OK("POST", "/v1/locks/caf%C3%A9%20%2F1", `{}`)["token"])
		name := "café /1"
		for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PROPFIND"} {
			for _, path := range []string{"/v1/forward-auth", "/v1/forward-auth?", "/v1/forward-auth/", "/v1/forward-auth/a", "/v1/forward-auth/a/b/c/d/e/f/g/h?name=x"} {
				a := srv.Want(200, "", method, path, "", "Lock-Name", name, "Lock-Token", token)
				if a.Header.Get("Lock-Name") != name || a.Header.Get("Lock-Token") != token {
					t.Errorf("%s %s: %v", method, path, a.Header)
				}
			}
			srv.Want(200, "", method, "/v1/forward-auth?name=caf%C3%A9%20/1&other=1", "", "Lock-Token", token)
			srv.Want(200, "", method, "/v1/forward-auth?name=caf%C3%A9+/1", "", "Lock-Token", token, "Lock-Name", name)
		}
		srv.Want(200, "", "POST", "/v1/forward-auth", `{"a body":"that nobody reads`, "Lock-Name", name, "Lock-Token", token)
		for _, c := range []struct {
			status int
			code   apierr.Code
			path   string
			header []string
		}{
			{401, httpserver.CodeTokenMissing, "/v1/forward-auth", nil},
			{401, httpserver.CodeTokenMissing, "/v1/forward-auth", []string{"Lock-Token", token}},
			{401, httpserver.CodeTokenMissing, "/v1/forward-auth?name=x", []string{"Lock-Name", "x"}},
			{401, httpserver.CodeTokenMissing, "/v1/forward-auth/x?name=x", []string{"Lock-Token", token}}, // the query is the client's
			{403, httpserver.CodeStaleToken, "/v1/forward-auth?name=x", []string{"Lock-Token", token}},
			{403, httpserver.CodeStaleToken, "/v1/forward-auth?name=x", []string{"Lock-Token", token, "Lock-Name", name}},
			{403, httpserver.CodeStaleToken, "/v1/forward-auth?name=caf%C3%A9+/1", []string{"Lock-Token", token, "Lock-Name", "x"}},
			{400, apierr.CodeInvalidField, "/v1/forward-auth?name=x&name=x", []string{"Lock-Token", token}},
			{400, apierr.CodeInvalidField, "/v1/forward-auth?name=", []string{"Lock-Token", token, "Lock-Name", name}},
			{400, apierr.CodeInvalidField, "/v1/forward-auth?Name=x", []string{"Lock-Token", token, "Lock-Name", name}},
			{400, apierr.CodeInvalidField, "/v1/forward-auth?lock=x&auth=", []string{"Lock-Token", token, "Lock-Name", name}},
			{400, apierr.CodeInvalidRequest, "/v1/forward-auth?name=x;y", []string{"Lock-Token", token}},
			{400, apierr.CodeInvalidName, "/v1/forward-auth?name=..", []string{"Lock-Token", token}},
			{404, httpserver.CodeNotFound, "/v1/forward-authx", []string{"Lock-Token", token, "Lock-Name", name}},
			{404, httpserver.CodeNotFound, "/v1%2Fforward-auth/x", []string{"Lock-Token", token, "Lock-Name", name}},
		} {
			a := srv.Do("GET", c.path, "", c.header...)
			if a.Status != c.status || a.JSON(t)["code"] != string(c.code) {
				t.Errorf("%s with %v: %d %s", c.path, c.header, a.Status, a.Body)
			}
			if (a.Header.Get("WWW-Authenticate") != "") != (c.status == 401) {
				t.Errorf("%s: WWW-Authenticate is %q", c.path, a.Header.Get("WWW-Authenticate"))
			}
		}
		a := servertest.RoundTrip(srv.T, srv.Dial(), "GET /v1/forward-auth HTTP/1.1\r\nHost: localhost\r\nLock-Name: x\r\nLock-Token: 1\r\nLock-Token: 2\r\n\r\n")
		if a.Status != 400 || !strings.Contains(a.Body, "more than once") {
			t.Errorf("unexpected result: %d %s", a.Status, a.Body)
		}
	})
}

// The response does not wait for a body that never arrives.
func TestForwardAuthReadsNoBody(t *testing.T) {
	servertest.InBubble(t, func(t *testing.T, ln *servertest.Bubble) {
		for _, length := range []string{"Content-Length: 10", "Content-Length: 1000000", "Transfer-Encoding: chunked"} {
			for token, want := range map[string]int{"Lock-Token: 1": 403, "X: y": 401} {
				c := ln.Dial()
				start := time.Now()
				res := servertest.RoundTrip(t, c, "POST /v1/forward-auth/a HTTP/1.1\r\nHost: localhost\r\n"+token+"\r\nLock-Name: x\r\n"+length+"\r\n\r\n")
				if res.Status != want || time.Since(start) > time.Second {
					t.Errorf("%s: %d after %v", length, res.Status, time.Since(start))
				}
				_ = c.Close()
			}
		}
	})
}

func TestVerifyMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		token := func(name, body string) string {
			t.Helper()
			return fmt.Sprintf("%.0f", srv.OK("POST", "/v1/locks/"+name, body)["token"])
		}
		a := token("a", `{"key":"`+key(1)+`"}`)
		old, s := token("s", `{"mode":"shared"}`), token("s", `{"mode":"shared"}`)
		element := func(name, token string) string { return `{"name":"` + name + `","token":` + token + `}` }
		ask := func(all bool, elements ...string) {
			t.Helper()
			p := srv.OK("POST", "/v1/verify", `{"tokens":[`+strings.Join(elements, ",")+`]}`)
			if results, _ := p["results"].([]any); p["valid"] != all || len(results) != len(elements) {
				t.Errorf("%v: %v", elements, p)
			}
		}
		ask(true, element("a", a))
		ask(true, element("a", a), element("s", s), element("a", a))
		ask(false, element("a", a), element("s", old))
		many := make([]string, 1000)
		for i := range many {
			many[i] = element("a", a)
		}
		ask(true, many...)
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/verify", `{"tokens":[`+strings.Join(append(many, many[0]), ",")+`]}`)
		srv.Want(200, `{"valid":false,"results":[{"name":"a","token":`+s+`,"valid":false},{"name":"b","token":1,"valid":false},{"name":"a","token":`+a+`,"valid":true}]}`,
			"POST", "/v1/verify", `{"tokens":[`+element("a", s)+`,`+element("b", "1")+`,`+element("a", a)+`]}`)
		srv.Want(200, `{"released":true}`, "DELETE", "/v1/locks/a", "", "Lock-Key", key(1))
		ask(false, element("a", a))
		for _, bad := range []string{
			`[]`, `{}`, `7`, `null`, `[7]`, `["a"]`, `[{}]`, `[{"name":"a"}]`, `[{"token":1}]`, `[{"name":"","token":1}]`, `[{"name":"a","token":0}]`,
			`[{"name":"a","token":1.5}]`, `[{"name":"a","token":1,"x":1}]`, `[{"name":"a","name":"a","token":1}]`,
		} {
			srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/verify", `{"tokens":`+bad+`}`)
		}
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/verify", `{"name":"a","token":1,"tokens":[`+element("a", a)+`]}`)
		srv.Problem(400, apierr.CodeInvalidName, "POST", "/v1/verify", `{"tokens":[`+element("a", a)+`,`+element("..", a)+`]}`)
	})
}
