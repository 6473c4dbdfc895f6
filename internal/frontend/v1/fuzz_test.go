package v1_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// looseAcquire is the body of an acquire as encoding/json decodes it.
type looseAcquire struct {
	TTL       *float64 `json:"ttl"`
	Wait      float64  `json:"wait"`
	Key       string   `json:"key"`
	Mode      string   `json:"mode"`
	Slots     uint32   `json:"slots"`
	Session   string   `json:"session"`
	Owner     string   `json:"owner"`
	Metadata  string   `json:"metadata"`
	LockDelay float64  `json:"lock_delay"`
}

// An accepted body must mean the same to encoding/json.
func FuzzAcquireBody(f *testing.F) {
	for _, s := range []string{
		`{}`, ``, `{"ttl":30}`, `{"ttl":1.5e1,"wait":-1}`, `{"key":"` + servertest.CanaryKey + `"}`, `{"mode":"shared","owner":"\u00e9\n"}`, `{"slots":3,"metadata":"x"}`,
		`{"ttl":1,"ttl":2}`, `{"TTL":1}`, `{"session":"` + servertest.CanarySession + `"}`, `{"lock_delay":0.1}`, `{"ttl":null}`, `{} {}`, `{"ttl":1e999}`, `{"owner":"\ud800"}`,
	} {
		f.Add(s)
	}
	e := servertest.NewEcho(f)
	f.Fuzz(func(t *testing.T, body string) {
		e.LastAcquire, e.LastRelease = nil, nil
		status, response, _ := e.Serve("POST", "/v1/locks/a", body)
		if status != http.StatusOK {
			if e.LastAcquire != nil || status < 400 || status >= 500 || !json.Valid([]byte(response)) {
				t.Fatalf("%q: %d %q; the backend got %v", body, status, response, e.LastAcquire)
			}
			return
		}
		compareBodies(t, body, e.LastAcquire)
	})
}

func compareBodies(t *testing.T, body string, got *command.Acquire) {
	var loose looseAcquire
	dec := json.NewDecoder(strings.NewReader(body))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&loose); err != nil && (body != "" || err != io.EOF) {
		t.Fatalf("%q was accepted, but encoding/json says %v", body, err)
	}
	ttl := 30.0
	switch {
	case loose.Session != "":
		ttl = 0
	case loose.TTL != nil:
		ttl = *loose.TTL
	}
	want := map[string]any{
		"session": loose.Session, "owner": loose.Owner, "metadata": loose.Metadata, "shared": loose.Mode == "shared", "slots": loose.Slots,
	}
	have := map[string]any{
		"session": got.GetSession(), "owner": got.GetOwner(), "metadata": got.GetMetadata(), "shared": got.GetMode() == locktable.Shared, "slots": got.GetSlots(),
	}
	if loose.Key != "" {
		want["key"], have["key"] = loose.Key, got.GetKey()
	}
	if !reflect.DeepEqual(want, have) {
		t.Fatalf("%q: %v, encoding/json %v", body, have, want)
	}
	near(t, body, got.GetTtl(), ttl)
	near(t, body, got.GetLockDelay(), loose.LockDelay)
	if loose.Wait >= 0 {
		near(t, body, got.GetWait(), loose.Wait)
	} else if got.GetWait() >= 0 {
		t.Fatalf("%q: wait %d", body, got.GetWait())
	}
}

// near compares nanoseconds with seconds, allowing for the minimum of one millisecond.
func near(t *testing.T, body string, got int64, seconds float64) {
	want := seconds
	if seconds > 0 && seconds < 0.001 {
		want = 0.001
	}
	if diff := time.Duration(got).Seconds() - want; diff > 1e-6 || diff < -1e-6 {
		t.Fatalf("%q: %d ns, want %v s", body, got, want)
	}
}

// An accepted claim must mean the same to encoding/json, and every response must be valid JSON.
func FuzzClaimBody(f *testing.F) {
	for _, s := range []string{
		`{}`, ``, `{"ttl":30,"wait":-1}`, `{"keep":0}`, `{"keep":-1}`, `{"keep":60,"max_attempts":3,"retry_delay":1.5}`, `{"at_most_once":true}`,
		`{"every":0.1}`, `{"cron":"* * * *"}`, `{"cron":"30 2 * * *","zone":"Mars/Base"}`, `{"every":60,"cron":"* * * * *"}`, `{"at_least":1e9}`,
		`{"key":"` + servertest.CanaryKey + `"}`, `{"session":"` + servertest.CanarySession + `"}`, `{"owner":"\u00e9","metadata":"a\nb"}`, `{"ttl":null}`, `{"Keep":1}`,
	} {
		f.Add(s)
	}
	e := servertest.NewEcho(f)
	f.Fuzz(func(t *testing.T, body string) {
		if strings.Contains(body, "every") || strings.Contains(body, "cron") {
			return // schedules need a wall clock, which Echo lacks
		}
		e.LastClaim = nil
		status, response, _ := e.Serve("POST", "/v1/tasks/a", body)
		if !json.Valid([]byte(response)) {
			t.Fatalf("%q: %q", body, response)
		}
		if status != http.StatusOK {
			if e.LastClaim != nil || status < 400 || status >= 500 {
				t.Fatalf("%q: %d %q; the backend got %v", body, status, response, e.LastClaim)
			}
			return
		}
		var loose struct {
			Keep        *float64 `json:"keep"`
			MaxAttempts uint32   `json:"max_attempts"`
			AtMostOnce  bool     `json:"at_most_once"`
			RetryDelay  float64  `json:"retry_delay"`
			AtLeast     float64  `json:"at_least"`
			Owner       string   `json:"owner"`
		}
		if err := json.Unmarshal([]byte(body), &loose); err != nil && body != "" {
			t.Fatalf("%q was accepted, but encoding/json says %v", body, err)
		}
		if e.LastClaim.GetMaxAttempts() != loose.MaxAttempts || e.LastClaim.GetAtMostOnce() != loose.AtMostOnce || e.LastClaim.GetOwner() != loose.Owner {
			t.Fatalf("%q: %v", body, e.LastClaim)
		}
		near(t, body, e.LastClaim.GetRetryDelay(), loose.RetryDelay)
		near(t, body, e.LastClaim.GetAtLeast(), loose.AtLeast)
		if loose.Keep == nil || *loose.Keep < 0 {
			if e.LastClaim.GetKeep() != -1 {
				t.Fatalf("%q: keep %d", body, e.LastClaim.GetKeep())
			}
			return
		}
		near(t, body, e.LastClaim.GetKeep(), *loose.Keep)
	})
}

// looseOperatorBody is the body of an ask or a handover as encoding/json decodes it.
type looseOperatorBody struct {
	Owner   string   `json:"owner"`
	Reason  string   `json:"reason"`
	Within  *float64 `json:"within"`
	Key     string   `json:"key"`
	To      string   `json:"to"`
	Session string   `json:"session"`
}

// An accepted body must mean the same to encoding/json. Any other must be rejected without a
// proposal.
func FuzzOperatorBodies(f *testing.F) {
	for _, s := range []string{
		``, `{}`, `{"reason":"r"}`, `{"reason":"r","owner":"o","within":1.5}`, `{"reason":"r","within":0}`, `{"reason":"r","within":1e99}`,
		`{"reason":"r","reason":"r"}`, `{"reason":null}`, `{"Reason":"r"}`, `{"reason":"\ud800"}`, `{"key":"` + servertest.CanaryKey + `","to":"x"}`,
		`{"key":"` + servertest.CanaryKey + `","to":"x","session":"` + servertest.CanarySession + `"}`, `{"key":"k","to":"x"}`, `{"reason":"r"}{}`, `{"reason":"a\u0000b"}`,
	} {
		f.Add(s)
	}
	e := servertest.NewEcho(f)
	f.Fuzz(func(t *testing.T, body string) {
		for _, path := range []string{"/v1/locks/a/ask", "/v1/locks/a/handover"} {
			e.LastCommand = nil
			status, response, _ := e.Serve("POST", path, body)
			if status != http.StatusOK {
				if e.LastCommand != nil || status < 400 || status >= 500 || !json.Valid([]byte(response)) {
					t.Fatalf("%s %q: %d %q; the backend got %v", path, body, status, response, e.LastCommand)
				}
				continue
			}
			var loose looseOperatorBody
			dec := json.NewDecoder(strings.NewReader(body))
			dec.DisallowUnknownFields()
			if err := dec.Decode(&loose); err != nil {
				t.Fatalf("%q was accepted, but encoding/json says %v", body, err)
			}
			if a := e.LastCommand.GetAsk(); a != nil {
				within := 60.0
				if loose.Within != nil {
					within = *loose.Within
				}
				if a.GetReason() != loose.Reason || a.GetOwner() != loose.Owner || a.GetReason() == "" {
					t.Fatalf("%q: the backend got %v", body, a)
				}
				near(t, body, a.GetWithin(), within)
				continue
			}
			if h := e.LastCommand.GetHandOver(); h.GetKey() != loose.Key || h.GetTo() != loose.To || h.GetSession() != loose.Session || h.GetTo() == "" {
				t.Fatalf("%q: the backend got %v", body, h)
			}
		}
	})
}

// An accepted query must mean the same to net/url. Any other must be rejected without a proposal.
// The history route must handle the same queries without a server error.
func FuzzBreakQuery(f *testing.F) {
	for _, s := range []string{
		"", "reason=x", "reason=x&token=1", "reason=x&owner=o&token=18446744073709551615", "reason=%00&token=1", "reason=x&reason=y", "reason=%zz", "token=1",
		"reason=x&token=01", "reason=x;token=1", "at=2026-11-24T02:03:00Z", "limit=1&at=2026-11-24T02:03:00%2B01:00", "at=0000-01-01T00:00:00Z", "limit=%2B1",
	} {
		f.Add(s)
	}
	e := servertest.NewEcho(f)
	f.Fuzz(func(t *testing.T, query string) {
		e.LastCommand = nil
		status, response, ok := e.Serve("DELETE", "/v1/locks/a/holders?"+query, "")
		if !ok {
			return
		}
		if status != http.StatusOK {
			if e.LastCommand != nil || status < 400 || status >= 500 || !json.Valid([]byte(response)) {
				t.Fatalf("%q: %d %q; the backend got %v", query, status, response, e.LastCommand)
			}
		} else {
			v, err := url.ParseQuery(query)
			b := e.LastCommand.GetBreak()
			if err != nil || b.GetReason() != v.Get("reason") || b.GetReason() == "" || b.GetOwner() != v.Get("owner") || b.GetUpToToken() == 0 || !v.Has("token") {
				t.Fatalf("%q: the backend got %v", query, b)
			}
		}
		if status, response, _ := e.Serve("GET", "/v1/locks/a/history?"+query, ""); status >= 500 || !json.Valid([]byte(response)) {
			t.Fatalf("%q: %d %q", query, status, response)
		}
	})
}
