package cli_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/locks"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

const (
	aKey  = "0123456789abcdefghijABCDEFGHIJ00"
	grant = `{"name":"db","key":"` + aKey + `","token":7,"ttl":30,"expires_in":29.998,"mode":"exclusive","waited":1.5}`
	held  = `{"type":"about:blank","title":"The lock is held","status":409,"detail":"Somebody else holds the lock.","code":"held",` +
		`"holder":{"owner":"alice@a","metadata":"backup","mode":"shared","token":6,"since":"2026-01-02T03:04:00.000Z","expires_in":12.5},` +
		`"holder_count":2,"queue_length":3,"waited":0}`
	notHeld     = `{"title":"The key does not hold the lock","status":404,"detail":"This key does not hold this lock.","code":"not_held"}`
	unavailable = `{"title":"The server cannot answer now","status":503,"detail":"The server is stopping.","code":"unavailable"}`
)

func TestAcquire(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, jsonType, grant))
	r := doubledutch(t, "acquire", "db", "--ttl", "1m", "--owner", "me", "--metadata", "x", "--lock-delay", "0.5", "--api-key", "k3y", "--server", url).
		check(exitcode.OK, `acquired "db": fencing token 7, expires in 29s, waited 1s`)
	req := <-requests
	if req.method != "POST" || req.uri != "/v1/locks/db" || req.header.Get("Authorization") != "Bearer k3y" {
		t.Errorf("unexpected request %s %s with %v", req.method, req.uri, req.header)
	}
	var body map[string]any
	if err := json.Unmarshal([]byte(req.body), &body); err != nil {
		t.Fatal(err)
	}
	key, _ := body["key"].(string)
	delete(body, "key")
	want := map[string]any{"ttl": 60.0, "owner": "me", "metadata": "x", "lock_delay": 0.5}
	if len(key) != 32 || !equalJSON(t, body, want) {
		t.Errorf("the body was %s, want a key and %v", req.body, want)
	}
	if r.out != key+"\n" {
		t.Errorf("standard output is %q, want the key alone", r.out)
	}
}

// equalJSON reports whether a and b have the same JSON encoding.
func equalJSON(t *testing.T, a, b any) bool {
	t.Helper()
	x, err := json.Marshal(a)
	if err != nil {
		t.Fatal(err)
	}
	y, err := json.Marshal(b)
	if err != nil {
		t.Fatal(err)
	}
	return string(x) == string(y)
}

func TestAcquireBodies(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, jsonType, grant))
	for args, want := range map[string]map[string]any{
		"-s":                     {"mode": "shared"},
		"-x --wait forever":      {"wait": -1, "poll": 1},
		"--slots 3 --session s":  {"slots": 3, "session": "s"},
		"--mode shared --ttl 4s": {"ttl": 4, "mode": "shared"},
	} {
		doubledutch(t, append(strings.Fields("acquire db --owner o --key "+aKey+" "+args), "--server", url)...).check(exitcode.OK, aKey)
		want["key"], want["owner"] = aKey, "o"
		var body map[string]any
		if req := <-requests; json.Unmarshal([]byte(req.body), &body) != nil || !equalJSON(t, body, want) {
			t.Errorf("%s sent %s, want %v", args, req.body, want)
		}
	}
	doubledutch(t, "acquire", "db", "--server", url).withEnv("DOUBLEDUTCH_ACQUIRE_KEY="+aKey).check(exitcode.OK, aKey)
	if req := <-requests; !strings.Contains(req.body, aKey) || !strings.Contains(req.body, `"owner":"`+locks.DefaultOwner()) {
		t.Errorf("sent %s", req.body)
	}
}

func TestAcquireSendsTheWaitTime(t *testing.T) {
	url, requests := fakeServer(t, respondWith(409, problemType, held))
	doubledutch(t, "acquire", "db", "--wait", "1h", "--server", url).check(exitcode.Held, "held")
	var body struct{ Wait float64 }
	if err := json.Unmarshal([]byte((<-requests).body), &body); err != nil || body.Wait > 3600 || body.Wait <= 3000 {
		t.Errorf("asked to wait %v s, %v", body.Wait, err)
	}
}

func TestRejectionMessagesAndExitCodes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		status     int
		kind, body string
		code       int
		want       string
	}{
		{409, problemType, held, exitcode.Held, "doubledutch: the lock is held by alice@a and 1 more (backup); the lease expires in 12s unless renewed; waiting: 3\n"},
		{409, problemType, `{"code":"held","blocked_for":3,"holder_count":0,"queue_length":0}`, exitcode.Held, "the lock is blocked by a lock delay for another 3s"},
		{409, problemType, `{"code":"held","holder":{"owner":"a","expires_in":9},"holder_count":1,"queue_length":0,"expected_wait":61.5}`, exitcode.Held, "the lease expires in 9s unless renewed; expected wait: 1m01s\n"},
		{409, problemType, `{"code":"broken","detail":"The hold was ended."}`, exitcode.NotHeld, "The hold was ended."},
		{409, problemType, `{"code":"cancelled","detail":"Lost it."}`, exitcode.Held, "Lost it."},
		{409, problemType, `{"code":"mode_mismatch","detail":"Other mode."}`, exitcode.Failure, "Other mode."},
		{404, problemType, notHeld, exitcode.NotHeld, "This key does not hold this lock."},
		{404, problemType, `{"code":"no_session","detail":"No such session."}`, exitcode.Failure, "No such session."},
		{401, problemType, `{"code":"unauthorized","title":"requires an API key"}`, exitcode.Failure, "requires an API key"},
		{429, problemType, `{"code":"too_many_locks","detail":"Full."}`, exitcode.Unavailable, "Full."},
		{503, problemType, unavailable, exitcode.Unavailable, "The server is stopping."},
		{507, problemType, `{"code":"disk_full","detail":"Disk full."}`, exitcode.Unavailable, "Disk full."},
		{502, "text/html", "<html>", exitcode.Unavailable, "the server returned 502 Bad Gateway"},
		{301, "text/html", "", exitcode.Failure, "the server returned 301 Moved Permanently"},
		{200, "text/html", "<html>", exitcode.Unavailable, "not a DoubleDutch response"},
		{409, problemType, `{"code":"held","holder":{"owner":"\u001b[31mred\u001b[0m"},"holder_count":1}`, exitcode.Held, "\uFFFD[31mred\uFFFD[0m"},
		{409, problemType, `{"code":"held","holder":{"owner":"\ud83d\udc69\u200d\ud83d\udcbb"},"holder_count":1}`, exitcode.Held, "\U0001F469\u200d\U0001F4BB"},
	} {
		t.Run(fmt.Sprint(tt.status, tt.want), func(t *testing.T) {
			t.Parallel() // some cases retry until --timeout
			url, _ := fakeServer(t, respondWith(tt.status, tt.kind, tt.body))
			r := doubledutch(t, "acquire", "db", "--server", url).checkAtTimeout("--timeout", tt.code, tt.want)
			if r.out != "" {
				t.Errorf("a rejection printed %q on standard output", r.out)
			}
		})
	}
}

func TestJSONOutput(t *testing.T) {
	url, _ := fakeServer(t, respondWith(200, jsonType, grant))
	r := doubledutch(t, "acquire", "db", "--json", "--server", url).check(exitcode.OK, `"token": 7`)
	if !json.Valid([]byte(r.out)) || r.stderr != "" {
		t.Errorf("printed %q and %q", r.out, r.stderr)
	}
	url, _ = fakeServer(t, respondWith(409, problemType, held))
	if r = doubledutch(t, "acquire", "db", "--json", "--server", url).check(exitcode.Held, "alice@a"); !strings.Contains(r.out, `"code": "held"`) {
		t.Errorf("a rejection printed %q", r.out)
	}
}

func TestNamesArePercentEncoded(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, jsonType, `{"released":true}`))
	for name, want := range map[string]string{
		"a/b":     "/v1/locks/a%2Fb",
		"a b":     "/v1/locks/a%20b",
		"ü%2F?#":  "/v1/locks/%C3%BC%252F%3F%23",
		"a//../b": "/v1/locks/a%2F%2F..%2Fb",
		"...":     "/v1/locks/...",
	} {
		doubledutch(t, "release", name, aKey, "--server", url).check(exitcode.OK, "released")
		if req := <-requests; req.uri != want || req.method != "DELETE" {
			t.Errorf("%q was asked for as %s %s, want %s", name, req.method, req.uri, want)
		}
	}
}

func TestLockKeySources(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, jsonType, `{"released":true,"expires_in":5,"ttl":5}`))
	for _, p := range []*program{
		doubledutch(t, "release", "db", aKey, "--server", url),
		doubledutch(t, "release", "db", "--server", url).withEnv("DOUBLEDUTCH_KEY=" + aKey),
		doubledutch(t, "release", "db", "-", "--server", url).withStdin(aKey + "\n"),
		doubledutch(t, "release", "db", "-", "--server", url).withStdin(aKey),
	} {
		p.check(exitcode.OK, `released "db"`)
		if req := <-requests; req.header.Get("Lock-Key") != aKey || strings.Contains(req.uri, aKey) {
			t.Errorf("%v sent %s with the key %q", p.args, req.uri, req.header.Get("Lock-Key"))
		}
	}
	doubledutch(t, "renew", "db", "-", "--ttl", "2m", "--server", url).withStdin(aKey).check(exitcode.OK, `renewed "db": expires in 5s`)
	if req := <-requests; req.uri != "/v1/locks/db/renew" || req.body != `{"key":"`+aKey+`","ttl":120}` {
		t.Errorf("renew sent %s to %s", req.body, req.uri)
	}
	doubledutch(t, "release", "db", "-", "--server", url).withStdin("").check(exitcode.Usage, "no lock key")
}

func TestErrorsMentionFlags(t *testing.T) {
	doubledutch(t, "release", "db", "nokey").check(exitcode.Failure, "expected the 32 letters and digits that acquire printed")
	doubledutch(t, "show", "db", "--key", "nokey").check(exitcode.Failure, "expected the 32 letters and digits that acquire printed")
	url, _ := fakeServer(t, respondWith(401, problemType, `{"code":"unauthorized","detail":"This server wants an API key."}`))
	for _, args := range []string{"ls", "run x -- true", "run --once x -- true"} {
		code := exitcode.Failure
		if strings.HasPrefix(args, "run") {
			code = exitcode.RunFailed
		}
		doubledutch(t, strings.Fields(args)...).withEnv("DOUBLEDUTCH_SERVER="+url).check(code, "requires an API key or access token; pass it with --api-key-file or in DOUBLEDUTCH_API_KEY\n")
	}
	const wrongBranch = `This token is refused: its claim ref is "refs/heads/dev", which is not let in.`
	url, _ = fakeServer(t, respondWith(401, problemType, fmt.Sprintf(`{"code":"unauthorized","detail":%q}`, wrongBranch)))
	doubledutch(t, "ls", "--server", url, "--api-key", "a.b.c").check(exitcode.Failure, wrongBranch+"\n")
	url, _ = fakeServer(t, respondWith(200, jsonType, `{"locks":[{"name":"licences","slots":3,"holder_count":2,"holders":[{"owner":"a","mode":"exclusive"}]}]}`))
	doubledutch(t, "ls", "--server", url).check(exitcode.OK, "2 of 3")
}

func TestNotHeld(t *testing.T) {
	url, _ := fakeServer(t, respondWith(404, problemType, notHeld))
	doubledutch(t, "release", "db", aKey, "--server", url).check(exitcode.NotHeld, "doubledutch: This key does not hold this lock.\n")
	doubledutch(t, "renew", "db", aKey, "--server", url).check(exitcode.NotHeld, "doubledutch: This key does not hold this lock.\n")
}

func TestNoServer(t *testing.T) {
	t.Parallel()
	doubledutch(t, "ls", "--server", closedAddress[0]).check(exitcode.Unavailable, "cannot reach "+closedAddress[0]+": is the server running?")
	doubledutch(t, "acquire", "db", "--wait", "1h").withEnv("DOUBLEDUTCH_SERVER="+closedAddress[0]).
		check(exitcode.Unavailable, "cannot reach "+closedAddress[0]+": is the server running?")
}

func TestSilentServer(t *testing.T) {
	url, _ := fakeServer(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	doubledutch(t, "ls", "--timeout", "50ms", "--server", url).check(exitcode.Unavailable, "timed out waiting for a response from "+url)
}

func TestPing(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, "text/plain", "ok"))
	doubledutch(t, "ping", "--server", url).check(exitcode.OK, "ready\n")
	if req := <-requests; req.uri != "/readyz" {
		t.Errorf("ping asked for %s", req.uri)
	}
	doubledutch(t, "ping", "--live", "--server", url).check(exitcode.OK, "live\n")
	if req := <-requests; req.uri != "/healthz" {
		t.Errorf("ping --live asked for %s", req.uri)
	}
	url, _ = fakeServer(t, respondWith(200, "text/html", "<title>Back soon</title>"))
	doubledutch(t, "ping", "--server", url).checkAtTimeout("--timeout", exitcode.Unavailable, "Back soon")
	url, _ = fakeServer(t, respondWith(503, "text/plain; charset=utf-8", "The server is not ready yet."))
	doubledutch(t, "ping", "--server", url).check(exitcode.Unavailable, "doubledutch: The server is not ready yet.\n")
}

// A waiting acquire retries with the same lock key, and so keeps its queue position.
func TestWaitSurvivesARestart(t *testing.T) {
	var calls atomic.Int32
	url, requests := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}

		switch calls.Add(1) {
		case 1:
			respondWith(503, problemType, unavailable)(w, r)
		case 2:
			panic(http.ErrAbortHandler) // breaks the connection
		default:
			respondWith(200, jsonType, grant)(w, r)
		}
	})
	doubledutch(t, "acquire", "db", "--wait", "1m", "--server", url).check(exitcode.OK, "acquired")
	keys := map[string]bool{}
	for len(requests) > 0 {
		request := <-requests
		if request.uri == "/readyz" {
			continue
		}

		var body struct{ Key string }
		if err := json.Unmarshal([]byte(request.body), &body); err != nil {
			t.Fatal(err)
		}
		keys[body.Key] = true
	}
	if len(keys) != 1 {
		t.Errorf("got the lock keys %v, want one", keys)
	}
}

// If the outcome of an acquire is unknown, the lock is released, unless the caller chose the key.
func TestAcquireWithUnknownOutcomeIsRolledBack(t *testing.T) {
	t.Parallel()
	url, requests := fakeServer(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			panic(http.ErrAbortHandler)
		}
	})
	for _, args := range [][]string{{}, {"--key", aKey}} {
		stall.RepeatIfStalled(t, time.Second, func(timeout time.Duration) error {
			r := doubledutch(t, append([]string{"acquire", "db", "--timeout", timeout.String(), "--server", url}, args...)...).check(exitcode.Unavailable, "")
			asked, released := "", ""
			for len(requests) > 0 {
				req := <-requests
				if req.method == http.MethodDelete {
					released = req.header.Get("Lock-Key")
				} else {
					asked = string(keyInBody.FindSubmatch([]byte(req.body))[1])
				}
			}
			if len(args) > 0 && released != "" {
				t.Errorf("%v: it released the caller's key", args)
			}
			if !strings.Contains(r.stderr, "lost the connection to "+url) || len(args) == 0 && released != asked {
				return fmt.Errorf("%v: it asked with %q, released %q and printed %q", args, asked, released, r.stderr)
			}
			return nil
		})
	}
}

func TestInterruptedWaitLeavesTheQueue(t *testing.T) {
	left := make(chan struct{})
	url, requests := fakeServer(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			<-r.Context().Done()
			close(left)
		}
	})
	cmd := doubledutch(t, "acquire", "db", "--wait", "forever", "--server", url).command(t.Context())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	<-requests
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	<-left
	if req := <-requests; req.method != "DELETE" {
		t.Errorf("got %s, want DELETE", req.method)
	}
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code != exitcode.Interrupted {
		t.Errorf("unexpected exit code %d", code)
	}
}

func TestShowTable(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, jsonType, `{"name":"db","held":true,"holder_count":3,"holders":[
		{"owner":"alice@a","metadata":"backup","mode":"shared","token":6,"since":"2026-01-02T03:04:00.000Z","held_for":5,"ttl":30,"expires_in":12.5,"renewed":false,"renewed_ago":5},
		{"mode":"shared","token":12345,"since":"2026-01-01T00:00:00.000Z","held_for":97445,"ttl":30,"expires_in":0.25,"renewed":true,"renewed_ago":29}],
		"queue_length":1,"queue":[{"owner":"bob\tb","mode":"exclusive","position":1,"since":"2026-01-02T03:02:00.000Z","waited":125,"gives_up_in":3}]}`))
	r := doubledutch(t, "show", "db", "--server", url).withEnv("TZ=UTC").run()
	golden(t, r.out, `
db: held, 1 waiting

HOLDER   MODE    TOKEN  SINCE                HELD FOR  RENEWED  EXPIRES IN  METADATA
alice@a  shared  6      03:04:00             5s        not yet  12s         backup
-        shared  12345  2026-01-01 00:00:00  27h04m    29s ago  250ms       -
... and 1 more

WAITER  MODE       POSITION  WAITING FOR  EXPECTED  METADATA
bob�b   exclusive  1         2m05s        -         -
`)
	if req := <-requests; req.method != "GET" || req.uri != "/v1/locks/db" {
		t.Errorf("unexpected request %s %s", req.method, req.uri)
	}
	for body, want := range map[string]string{
		`{"name":"a b","held":false,"holder_count":0,"holders":[],"queue_length":0,"queue":[]}`:                        "\na b: free\n",
		`{"name":"a","held":false,"holder_count":0,"holders":[],"queue_length":0,"queue":[],"blocked_for":2}`:          "\na: blocked by a lock delay for 2s, 0 waiting\n",
		`{"name":"a","held":false,"attention":[{"kind":"lost_lease","text":"1 lease expired.","advice":"Renew it."}]}`: "\na: free\n\nAttention: 1 lease expired. Renew it.\n",
	} {
		url, _ = fakeServer(t, respondWith(200, jsonType, body))
		golden(t, doubledutch(t, "show", "db", "--server", url).run().out, want)
	}
}

func TestLsTable(t *testing.T) {
	pages := []string{
		`{"locks":[{"name":"a","held":true,"holder_count":2,"holders":[{"owner":"alice@a","mode":"shared","token":6,"since":"2026-01-02T03:04:00.000Z","held_for":5,"expires_in":12.5}],"queue_length":2,"queue":[]}],"cursor":"nYQ"}`,
		`{"locks":[{"name":"jobs/nightly","held":false,"holder_count":0,"holders":[],"queue_length":0,"queue":[],"blocked_for":3}]}`,
	}
	var page atomic.Int32
	url, requests := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		respondWith(200, jsonType, pages[int(page.Add(1)-1)%len(pages)])(w, r)
	})
	r := doubledutch(t, "ls", "p q/", "--server", url).run()
	golden(t, r.out, `
LOCK          HOLDER        MODE    TOKEN  HELD FOR  EXPIRES IN  WAITING
a             alice@a (+1)  shared  6      5s        12s         2
jobs/nightly  -             -       -      -         -           0
`)
	if first, second := <-requests, <-requests; first.uri != "/v1/locks?limit=1000&prefix=p+q%2F" || second.uri != "/v1/locks?cursor=nYQ&limit=1000&prefix=p+q%2F" {
		t.Errorf("unexpected request %s and %s", first.uri, second.uri)
	}
	r = doubledutch(t, "ls", "--json", "--server", url).run()
	var all struct{ Locks []struct{ Name string } }
	if err := json.Unmarshal([]byte(r.out), &all); err != nil || len(all.Locks) != 2 {
		t.Errorf("as JSON: %v in %s", err, r.out)
	}
	r = doubledutch(t, "ls", "--limit", "1", "--server", url).run()
	if strings.Contains(r.out, "nightly") || !strings.Contains(r.out, "alice@a") {
		t.Errorf("with a limit of one:\n%s", r.out)
	}
}

// golden compares output with want, ignoring a leading newline in want.
func golden(t *testing.T, got, want string) {
	t.Helper()
	if want = strings.TrimPrefix(want, "\n"); got != want {
		t.Errorf("printed\n%s\nwant\n%s", got, want)
	}
}

// Servers of different clusters would both grant the same lock.
func TestTwoClusters(t *testing.T) {
	servers := startServer(t, doubledutch(t, "--volatile")).url + "," + startServer(t, doubledutch(t, "--volatile")).url
	for _, args := range [][]string{{"acquire", "x"}, {"elect", "x"}, {"task", "claim", "x"}} {
		doubledutch(t, append(args, "--server", servers)...).check(exitcode.Usage, "belong to different clusters")
	}
	doubledutch(t, "run", "x", "--server", servers, "--", "true").check(exitcode.RunFailed, "belong to different clusters")
}
