//go:build linux

package e2e

import (
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// curl runs curl, and returns the status and the exact body.
func curl(t *testing.T, flags ...string) (status int, body string) {
	t.Helper()
	const mark = "\n--status--"
	out, err := exec.Command("curl", append([]string{"-sS", "-g", "-w", mark + "%{http_code}"}, flags...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("curl %v: %v: %s", flags, err, out)
	}
	body, code, _ := strings.Cut(string(out), mark)
	status, err = strconv.Atoi(code)
	if err != nil {
		t.Fatalf("curl %v: %s", flags, out)
	}
	if len(body) == harness.KeyLength {
		detector.secret(body)
	}
	return status, body
}

func needCurl(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		prereq.Missing(t, "curl")
	}
}

// A textStep is a text API request and its expected response.
type textStep struct {
	path   string
	status int
	body   string // the exact body, or "KEY" for any lock key
}

func TestTextAPIWithCurl(t *testing.T) {
	t.Parallel()
	needCurl(t)
	s := start(t, options{})
	const n = canaryName + "Text"
	key := ""
	for _, step := range []textStep{
		{"/getLock/" + n, 200, "KEY"},
		{"/getLock/" + n, 200, "false"},
		{"/getLock/" + n + "/60", 200, "false"},
		{"/getLock/" + n + "?timeout=0.1", 200, "false"},
		{"/releaseLock/" + n + "/" + newKey(), 200, "false"},
		{"/releaseLock/" + n + "/nonsense", 200, "false"},
		{"/releaseLock/" + n + "2/LAST", 200, "false"},
		{"/releaseLock/" + n + "/LAST", 200, "released"},
		{"/releaseLock/" + n + "/LAST", 200, "false"},
		{"/getLock/" + n + "/0", 400, "false"},
		{"/getLock/" + n + "/-1", 400, "false"},
		{"/getLock/" + n + "/inf", 400, "false"},
		{"/getLock/" + n + "/NaN", 400, "false"},
		{"/getLock/" + n + "/1e3", 400, "false"},
		{"/getLock/" + n + "/99999999999", 400, "false"},
		{"/getLock/" + n + "/abc?timeout=1", 400, "false"},
		{"/getLock/" + n + "?timeout=abc", 400, "false"},
		{"/getLock/%01", 400, "false"},
		{"/getLock/" + strings.Repeat("x", 513), 400, "false"},
		{"/getLock/" + n + "/3600.5", 200, "KEY"}, // so none of the above acquired it
		{"/releaseLock/" + n + "/LAST", 200, "released"},
		{"/getLock/a%2Fb%20" + n, 200, "KEY"},
		{"/getLock/a%2fb%20" + n, 200, "false"},
		{"/releaseLock/a%2Fb%20" + n + "/LAST", 200, "released"},
	} {
		path := strings.ReplaceAll(step.path, "LAST", key)
		status, body := curl(t, "--path-as-is", s.base+path)
		if status != step.status || !bodyMatches(step.body, body) {
			t.Errorf("%s: %d %q, want %d %s", step.path, status, body, step.status, step.body)
		}
		if step.body == "KEY" {
			key = body
		}
	}
}

func bodyMatches(want, got string) bool {
	if want == "KEY" {
		return len(got) == harness.KeyLength && strings.Trim(got, harness.KeyAlphabet) == ""
	}
	return got == want
}

func TestTextAPIAllowsOnlyGET(t *testing.T) {
	t.Parallel()
	needCurl(t)
	s := start(t, options{})
	url := s.base + "/getLock/" + canaryName + "Methods"
	for _, method := range []string{"POST", "PUT", "DELETE", "PATCH", "OPTIONS"} {
		if status, _ := curl(t, "-X", method, url); status != http.StatusMethodNotAllowed {
			t.Errorf("%s: %d", method, status)
		}
	}
	if status, _ := curl(t, "-I", "-o", "/dev/null", url); status != http.StatusMethodNotAllowed {
		t.Errorf("HEAD: %d", status)
	}
	r := s.get("/getLock/" + canaryName + "Methods")
	if !bodyMatches("KEY", r.body) {
		t.Errorf("a method other than GET acquired the lock: %v", r)
	}
	detector.secret(r.body)
	if got := r.header.Get("Cache-Control"); got != "no-store" {
		t.Errorf("Cache-Control: %q", got)
	}
}

func TestTextAPITimeoutAndTTL(t *testing.T) {
	t.Parallel()
	s := start(t, options{})
	const n = "/getLock/" + canaryName + "Times"
	const ttl = 700 * time.Millisecond

	s.textGet(n + "Long/3600")
	started := time.Now()
	if got := s.textGet(n + "Long?timeout=0.2"); got != "false" || time.Since(started) < 200*time.Millisecond {
		t.Errorf("a timeout of 0.2 s gave %q after %v", got, time.Since(started))
	}
	started = time.Now()
	first := s.textGet(n + "/0.7")
	second := s.textGet(n + "/3600?timeout=60")
	if took := time.Since(started); took < ttl || !bodyMatches("KEY", second) || second == first {
		t.Errorf("a waiter got %q after %v; the previous holder's TTL was %v", second, took, ttl)
	}
	if got := s.textGet("/releaseLock/" + canaryName + "Times/" + first); got != "false" {
		t.Errorf("release with an expired lock key: got %q, want false", got)
	}
	pending := make(chan string)
	go func() { pending <- s.get(n + "?timeout=-1").body }()
	s.awaitQueue(canaryName+"Times", 1, soon)
	if got := s.textGet("/releaseLock/" + canaryName + "Times/" + second); got != "released" {
		t.Errorf("release: %q", got)
	}
	third := <-pending
	detector.secret(third)
	if !bodyMatches("KEY", third) {
		t.Errorf("the waiter got %q", third)
	}
}

func TestOneOfSixtyClientsWins(t *testing.T) {
	t.Parallel()
	s := start(t, options{raced: true})
	const clients = 60
	responses := make([]string, clients)
	ready, ahead := make(chan struct{}), make(chan struct{}, clients)
	var group sync.WaitGroup
	for i := range clients {
		group.Go(func() {
			one := *s
			one.client = newClient() // a separate connection
			defer one.client.CloseIdleConnections()
			_ = one.get("/healthz")
			ahead <- struct{}{}
			<-ready
			responses[i] = one.get("/getLock/" + canaryName + "Sixty").body
		})
	}
	for range clients {
		<-ahead
	}
	close(ready)
	group.Wait()
	keys := 0
	for i, a := range responses {
		switch {
		case bodyMatches("KEY", a):
			keys++
			detector.secret(a)
		case a != "false":
			t.Errorf("client %d got %q", i, a)
		}
	}
	if keys != 1 {
		t.Errorf("%d clients acquired the lock, want 1", keys)
	}
}
