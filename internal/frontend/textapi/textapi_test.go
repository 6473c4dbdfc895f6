package textapi_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestAcquireAndRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		a := srv.Want(200, "*", "GET", "/getLock/my-lock", "")
		if !servertest.KeyPattern.MatchString(a.Body) {
			t.Fatalf("no key: %q", a.Body)
		}
		if ct := a.Header.Get("Content-Type"); ct != "text/plain; charset=utf-8" {
			t.Errorf("content type %q", ct)
		}
		srv.Want(200, "false", "GET", "/getLock/my-lock", "")
		srv.Want(200, "false", "GET", "/getLock/my-lock/60", "")
		srv.Want(200, "false", "GET", "/releaseLock/my-lock/"+strings.Repeat("x", 32), "")
		srv.Want(200, "false", "GET", "/releaseLock/my-lock/short", "")
		srv.Want(200, "false", "GET", "/releaseLock/other/"+a.Body, "")
		srv.Want(200, "released", "GET", "/releaseLock/my-lock/"+a.Body, "")
		srv.Want(200, "false", "GET", "/releaseLock/my-lock/"+a.Body, "")
		srv.Want(200, "*", "GET", "/getLock/my-lock/0.5?unknown=1&tree=false&tree=0", "")
	})
}

func TestDefaultAndExplicitTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for path, ttl := range map[string]time.Duration{
			"/getLock/a":           30 * time.Second,
			"/getLock/b/45":        45 * time.Second,
			"/getLock/c/0.25":      250 * time.Millisecond,
			"/getLock/d/0.0000001": time.Millisecond,
			"/getLock/e/007":       7 * time.Second,
			"/getLock/f/31622400":  366 * 24 * time.Hour,
		} {
			srv.Want(200, "*", "GET", path, "")
			a := srv.Backend.LastAcquire()
			if time.Duration(a.GetTtl()) != ttl || a.GetWait() != 0 || a.GetSession() != "" {
				t.Errorf("%s: the backend got %v", path, a)
			}
		}
	})
}

func TestInvalidInputIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		long := strings.Repeat("n", 513)
		for _, path := range []string{
			"/getLock/", "/getLock//30", "/getLock/%00", "/getLock/a%0Ab", "/getLock/%C2%85", "/getLock/%FF", "/getLock/.", "/getLock/..",
			"/getLock/%2E", "/getLock/%2e%2E/30", "/getLock/" + long, "/getLock/%7F", "/getLock/a%2F?tree=true", "/getLock/a%2F/30?tree",
			"/getLock/a/", "/getLock/a/0", "/getLock/a/0.0", "/getLock/a/-1", "/getLock/a/+1", "/getLock/a/1e3", "/getLock/a/inf",
			"/getLock/a/NaN", "/getLock/a/0x10", "/getLock/a/1_000", "/getLock/a/.5", "/getLock/a/5.", "/getLock/a/1.2.3",
			"/getLock/a/%2030", "/getLock/a/30s", "/getLock/a/31622401", "/getLock/a/99999999999999999999999999", "/getLock/a/%D9%A3",
			"/getLock/a?timeout=", "/getLock/a?timeout=x", "/getLock/a?timeout=1e3", "/getLock/a?timeout=1&timeout=2",
			"/getLock/a?timeout=inf", "/getLock/a?timeout=31622401", "/getLock/a?timeout=--1", "/getLock/a?%zz", "/getLock/a?a;b",
			"/releaseLock//" + servertest.CanaryKey, "/releaseLock/../" + servertest.CanaryKey,
		} {
			a := srv.Want(400, "*", "GET", path, "")
			if !strings.HasSuffix(a.Message(), ".") || strings.Contains(a.Message(), "\n") {
				t.Errorf("%s: %q is not one sentence", path, a.Message())
			}
		}
		if n := len(srv.Backend.Acquires()); n != 0 {
			t.Errorf("got %d acquires at the backend", n)
		}
	})
}

func TestNamesArriveAsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for path, name := range map[string]string{
			"/getLock/a%2Fb":              "a/b",
			"/getLock/a%2F%2Fb":           "a//b",
			"/getLock/%2F":                "/",
			"/getLock/a%2F..%2Fb":         "a/../b",
			"/getLock/a%252Fb":            "a%2Fb",
			"/getLock/a+b":                "a+b",
			"/getLock/a%20b/30":           "a b",
			"/getLock/%C3%A9%E2%82%AC":    "é€",
			"/getLock/...":                "...",
			"/getLock/a%2Fb%22/30":        `a/b"`,
			"/getLock/a%3Fb%23c":          "a?b#c",
			"/getLock/a;b=c":              "a;b=c",
			"/getLock/" + long512("n"):    long512("n"),
			"/getLock/getLock":            "getLock",
			"/getLock/%e6%97%a5%E6%9C%AC": "日本",
		} {
			srv.Want(200, "*", "GET", path, "")
			if got := srv.Backend.LastAcquire().GetName(); got != name {
				t.Errorf("%s became %q, want %q", path, got, name)
			}
		}
		// An unescaped quote next to an encoded slash, sent on a raw connection.
		srv.Raw("GET /getLock/x%2Fy\"z HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
		if got := srv.Backend.LastAcquire().GetName(); got != `x/y"z` {
			t.Errorf("became %q", got)
		}
	})
}

func long512(s string) string { return strings.Repeat(s, 512) }

func TestSlashesAreNotFolded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, path := range []string{
			"//getLock/a", "/getLock/a/b/c", "/getLock/a/30/", "/getLock", "/getlock/a", "/GETLOCK/a", "/x/../getLock/a", "/./getLock/a", "/getLock/a/30//",
			"/releaseLock/a", "/releaseLock", "/v1/locks/a/b", "/v1//locks/a", "/debug/vars", "/a/b/c/d/e/f/g/h",
		} {
			a := srv.Want(404, "*", "GET", path, "")
			if a.Header.Get("Location") != "" {
				t.Errorf("%s redirects", path)
			}
			isOfALock := strings.HasPrefix(path, "/getLock/a/") || strings.HasPrefix(path, "/v1/locks/")
			if says := strings.Contains(a.Message(), "encode it as %2F"); isOfALock && !says || says && strings.HasPrefix(path, "/debug") {
				t.Errorf("%s: %s", path, a.Message())
			}
		}
		if n := len(srv.Backend.Acquires()); n != 0 {
			t.Errorf("got %d acquires at the backend", n)
		}
	})
}

func TestOtherMethodsAreNotAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, method := range []string{"HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS", "BREW"} {
			for path, allow := range map[string]string{
				"/getLock/a": "GET", "/getLock/a/30": "GET", "/releaseLock/a/" + servertest.CanaryKey: "GET",
				"/getlock?lockname=a": "GET", "/status": "GET", "/releaselock?lockname=a&token=" + servertest.CanaryKey: "DELETE",
			} {
				if method == allow {
					continue
				}
				a := srv.Want(405, "*", method, path, "")
				if a.Header.Get("Allow") != allow {
					t.Errorf("%s %s: Allow is %q", method, path, a.Header.Get("Allow"))
				}
			}
		}
		if n := len(srv.Backend.Acquires()); n != 0 {
			t.Errorf("got %d acquires at the backend", n)
		}
	})
}

func TestSixtyClientsOneKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		var wg sync.WaitGroup
		responses := make(chan string, 60)
		for range 60 {
			wg.Go(func() { responses <- srv.Get("/getLock/contended").Body })
		}
		wg.Wait()
		close(responses)
		keys, no := 0, 0
		for a := range responses {
			switch {
			case servertest.KeyPattern.MatchString(a):
				keys++
			case a == "false":
				no++
			}
		}
		if keys != 1 || no != 59 {
			t.Errorf("%d keys and %d times false", keys, no)
		}
	})
}

func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		key := srv.Acquire("w")
		srv.Want(200, "false", "GET", "/getLock/w?timeout=0.05", "")
		done := make(chan string, 1)
		go func() { done <- srv.Get("/getLock/w/30?timeout=20").Body }()
		srv.AwaitWaiters("w", 1)
		srv.Want(200, "released", "GET", "/releaseLock/w/"+key, "")
		if got := <-done; !servertest.KeyPattern.MatchString(got) {
			t.Errorf("the waiter got %q", got)
		}
	})
}

// A waiting key does not hold the lock, so the text and classic APIs report that nothing was
// released.
func TestReleaseOfAWaiterReturnsFalse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Acquire("q")
		for _, c := range [][2]string{{"GET", "/releaseLock/q/" + servertest.Key(2)}, {"DELETE", "/releaselock?lockname=q&token=" + servertest.Key(3)}} {
			k := c[1][len(c[1])-locktable.KeyLen:]
			done := make(chan struct{})
			go func() {
				defer close(done)
				srv.Problem(409, apierr.CodeCancelled, "POST", "/v1/locks/q", `{"wait":60,"key":"`+k+`"}`)
			}()
			srv.AwaitWaiters("q", 1)
			if a := srv.Do(c[0], c[1], ""); strings.Contains(a.Body, "released\":true") || a.Body == "released" {
				t.Errorf("%s: %s", c[1], a.Body)
			}
			<-done
		}
	})
}

func TestLimitsAndFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, c := range servertest.Failures {
			c.Inject(srv.Backend)
			a := srv.Want(c.Status, "false", "GET", "/getLock/a", "")
			if !strings.HasSuffix(a.Message(), ".") {
				t.Errorf("%q is not a sentence", a.Message())
			}
			if c.Status != http.StatusInternalServerError && a.Header.Get("Retry-After") == "" {
				t.Errorf("%d without Retry-After", c.Status)
			}
			a = srv.Want(c.Status, "*", "GET", "/getlock?lockname=a", "")
			if c.Status != http.StatusInternalServerError && a.Header.Get("Retry-After") == "" {
				t.Errorf("%d without Retry-After", c.Status)
			}
			srv.Backend.Reset()
		}
	})
}

// A loop that compares the body with "false" takes any other body for a lock key.
func TestErrorsOfGetLockHaveTheBodyFalse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.StartAudited(t)
		for _, c := range []struct {
			name, method, path, secret string
			status                     int
			header                     string // a part of Lock-Error
		}{
			{"wrong secret", "GET", "/getLock/a", "wrong", 401, `API key`},
			{"missing permission", "GET", "/getLock/%C3%A9%22", servertest.WebSecret, 403, `\u00e9\`},
			{"invalid TTL", "GET", "/getLock/a/0", servertest.OpsSecret, 400, `"The lifetime must be`},
			{"wrong path", "GET", "/getLock/a/b/c", servertest.OpsSecret, 404, `encode it as %2F."`},
			{"very long path", "GET", "/getLock/a/b/c/d/e/f/g", servertest.OpsSecret, 404, `encode it as %2F."`},
			{"wrong method", "POST", "/getLock/a", servertest.OpsSecret, 405, `"This path supports only GET."`},
		} {
			response := srv.Want(c.status, "false", c.method, c.path, "", servertest.Bearer(c.secret)...)
			if got := response.Header.Get("Lock-Error"); !strings.Contains(got, c.header) {
				t.Errorf("%s: Lock-Error is %s, want %s in it", c.name, got, c.header)
			}
		}
	})
}

// A client must be able to tell a failed release, which it should retry, from a lock that it did not
// hold.
func TestErrorsOfReleaseLockHaveTheMessageAsTheirBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Want(405, "This path supports only GET.", "POST", "/releaseLock/a/"+servertest.Key(1), "")
	})
}

func TestFalseIfHeldInAnotherMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Want(200, "*", "POST", "/v1/locks/sem", `{"slots":2}`)
		srv.Want(200, "*", "POST", "/v1/locks/rw", `{"mode":"shared"}`)
		srv.Want(200, "false", "GET", "/getLock/sem", "")
		srv.Want(200, "false", "GET", "/getLock/rw", "")
	})
}

// Each API accepts the parameter names of the others.
func TestParameterNamesOfOtherAPIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for path, want := range map[string]*command.Acquire{
			"/getLock/a?ttl=60":                                     {Ttl: int64(time.Minute)},
			"/getLock/b?lifetime=60&wait=2":                         {Ttl: int64(time.Minute), Wait: int64(2 * time.Second)},
			"/getLock/c/60?lifetime=5&ttl=6":                        {Ttl: int64(time.Minute)},
			"/getLock/d?timeout=2&wait=3&nobody=knows":              {Ttl: int64(30 * time.Second), Wait: int64(2 * time.Second)},
			"/getlock?name=e&ttl=60&wait=2":                         {Ttl: int64(time.Minute), Wait: int64(2 * time.Second)},
			"/getlock?lockname=f&lifetime=60&name=x&ttl=5&nobody=x": {Ttl: int64(time.Minute)},
		} {
			srv.Want(200, "*", "GET", path, "")
			a := srv.Backend.LastAcquire()
			if a.GetTtl() != want.GetTtl() || a.GetWait() != want.GetWait() || len(a.GetName()) != 1 || a.GetName() == "x" {
				t.Errorf("%s: the backend got %v", path, a)
			}
		}
		for path, want := range map[string]string{
			"/getLock/z?ttl=long": "The lifetime must be a number of seconds greater than 0, such as 30 or 0.5.",
			"/getLock/z?wait=":    "The timeout must be a single number of seconds, such as 10 or 0.5. A negative value waits as long as the connection stays open.",
		} {
			if got := srv.Want(400, "false", "GET", path, "").Message(); got != want {
				t.Errorf("%s: got %q, want %q", path, got, want)
			}
		}
		for _, word := range []string{"token", "key", "sessiontoken"} {
			srv.Want(200, "*", "DELETE", "/releaselock?name=r&"+word+"="+srv.Acquire("r"), "")
		}
	})
}
