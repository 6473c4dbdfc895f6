package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// TestTeamsDoNotSeeEachOther: nothing that one team is told names a lock of the other.
func TestTeamsDoNotSeeEachOther(t *testing.T) {
	d := openDoor(t)
	d.letIn("admin", "admin")
	d.letIn("web", "lock:web/*", "task:web/*", "break:web/*")
	d.letIn("db", "lock:db/*", "task:db/*", "look:shared")
	web, db, admin := bearer("web"), bearer("db"), bearer("admin")
	d.ok("POST", "/v1/locks/web%2F1", `{"owner":"ann"}`, web...)
	for _, name := range []string{"web%2F2", "web%2F3"} {
		d.ok("POST", "/v1/locks/"+name, "{}", web...)
	}
	d.ok("POST", "/v1/tasks/web%2Ft", "{}", web...)
	d.ok("POST", "/v1/locks/db%2F1", "{}", db...)
	d.ok("POST", "/v1/tasks/db%2Ft", "{}", db...)
	d.ok("POST", "/v1/locks/shared", "{}", admin...)
	for _, path := range []string{"/v1/locks", "/v1/locks?limit=1", "/v1/locks?owner=web", "/v1/locks?consistency=stale", "/v1/tasks", "/status", "/v1/attention"} {
		if a := d.get(path, db...); a.status != 200 || strings.Contains(a.body, "web") {
			t.Errorf("%s tells db %d %s", path, a.status, a.body)
		}
		if a := d.get(path, web...); a.status != 200 || strings.Contains(a.body, "db") || strings.Contains(a.body, "shared") {
			t.Errorf("%s tells web %d %s", path, a.status, a.body)
		}
	}
	if a := d.get("/v1/locks", db...); !strings.Contains(a.body, `"db/1"`) || !strings.Contains(a.body, `"shared"`) {
		t.Errorf("db does not see its own locks: %s", a.body)
	}
	if a := d.get("/v1/locks/web%2F1", web...); !strings.Contains(a.body, `"identity":"web","owner":"ann"`) {
		t.Errorf("nobody tells who holds the lock: %s", a.body)
	}
	// Whether there is such a lock or not, the refusal is the same.
	known, unknown := d.get("/v1/locks/web%2F1", db...), d.get("/v1/locks/web%2F9", db...)
	if known.status != 403 || strings.ReplaceAll(known.body, "web/1", "web/9") != unknown.body {
		t.Errorf("%d %s, and %s", known.status, known.body, unknown.body)
	}
	stream := d.streamAs("/v1/events", db...)
	d.ok("POST", "/v1/locks/web%2F4", "{}", web...)
	d.ok("POST", "/v1/locks/db%2F2", "{}", db...)
	d.wantNext(stream, "granted", "db/2")
}

// TestOwnFindings: the findings about the locks of others, however many, leave room for those about the caller's.
func TestOwnFindings(t *testing.T) {
	d := openDoor(t)
	d.letIn("admin", "admin")
	d.letIn("b", "lock:b/*")
	lost := []locktable.Event{{Kind: locktable.EventExpired, Lock: "b/1", Owner: "job", HeldFor: time.Minute}}
	for i := range 300 {
		lost = append(lost, locktable.Event{Kind: locktable.EventExpired, Lock: fmt.Sprint("a/", i), Owner: "job", HeldFor: time.Minute})
	}
	d.metrics.lately.Applied(nil, nil, lost)
	for who, want := range map[string]float64{"admin": 301, "b": 1} {
		a := d.ok("GET", "/v1/attention?limit=200", "", bearer(who)...)
		findings, _ := a["findings"].([]any)
		counts, _ := a["counts"].(map[string]any)
		if counts["lost_lease"] != want || len(findings) != min(int(want), 200) {
			t.Errorf("%s gets %d findings and %v", who, len(findings), counts)
		}
	}
}

// TestForceUnlockNeedsTheRightToBreak, and not also that to lock.
func TestForceUnlockNeedsTheRightToBreak(t *testing.T) {
	d := openDoor(t)
	d.letIn("admin", "admin")
	d.letIn("help", "break:prod")
	d.letIn("job", "lock:prod")
	d.ok("POST", "/v1/locks/prod", "{}", bearer("admin")...)
	for _, try := range []struct {
		who    string
		status int
	}{{"job", 403}, {"help", 200}} {
		if a := d.do("DELETE", "/terraform/prod?force=true", "", bearer(try.who)...); a.status != try.status {
			t.Errorf("%s: %d %s", try.who, a.status, a.body)
		}
	}
}

// TestHiddenSteps: a chain of clients that wait for each other goes through locks of others without naming them.
func TestHiddenSteps(t *testing.T) {
	d := openDoor(t)
	d.letIn("admin", "admin")
	d.letIn("web", "lock:web/*")
	admin := bearer("admin")
	d.ok("POST", "/v1/sessions", `{"id":"`+plantedSession+`","owner":"both"}`, admin...)
	d.ok("POST", "/v1/locks/web%2F1", `{"session":"`+plantedSession+`"}`, admin...)
	d.ok("POST", "/v1/locks/db%2F1", `{"owner":"secretive"}`, admin...)
	waits := make(chan *answer)
	go func() {
		defer close(waits)
		_, _ = d.request(t.Context(), "POST", "/v1/locks/db%2F1", `{"wait":60,"session":"`+plantedSession+`"}`, append(admin, "Content-Type", "application/json")...)
	}()
	d.waiting("db/1", 1)
	if a := d.get("/v1/locks/web%2F1", admin...); !strings.Contains(a.body, "db/1") {
		t.Errorf("the chain is not there: %s", a.body)
	}
	if a := d.get("/v1/locks/web%2F1", bearer("web")...); strings.Contains(a.body, "db/1") || strings.Contains(a.body, "secretive") || !strings.Contains(a.body, "waits_for") {
		t.Errorf("%s", a.body)
	}
	d.want(200, "*", "DELETE", "/v1/sessions/"+plantedSession, "", admin...)
	<-waits
}

// old is a Backend that has heard nothing from the others for a while.
type old struct{ Backend }

func (b old) ReadStale(f func(t *locktable.Table, index uint64, age time.Duration)) {
	b.Backend.ReadStale(func(t *locktable.Table, index uint64, _ time.Duration) { f(t, index, 2*time.Second) })
}

// TestTokensOnALoneNode: it cannot know whether one was revoked.
func TestTokensOnALoneNode(t *testing.T) {
	d := openDoor(t, func(c *Config) { c.APIKey = plantedAPIKey })
	d.letIn("web", "look:*")
	d.useBackend(old{d.backend})
	for _, path := range []string{"/v1/locks?consistency=stale", "/v1/locks/a?consistency=stale", "/v1/locks/a/history?consistency=stale", "/v1/attention"} {
		d.problem(503, apierr.CodeUnavailable, "GET", path, "", bearer("web")...)
		d.want(200, "*", "GET", path, "", bearer(plantedAPIKey)...)
	}
}
