package v1_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestAttention(t *testing.T) {
	srv := servertest.Start(t)
	srv.OK("POST", "/v1/locks/quiet", "")
	srv.OK("POST", "/v1/locks/busy", `{"ttl":600,"owner":"holder"}`)
	for range 25 {
		srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/busy", `{"owner":"impatient"}`)
	}
	a := srv.OK("GET", "/v1/attention", "")
	findings, _ := a["findings"].([]any)
	if len(findings) != 1 || a["locks"] != 2.0 {
		t.Fatalf("unexpected result: %v", a)
	}
	f, _ := findings[0].(map[string]any)
	text, _ := f["text"].(string)
	figures, _ := f["figures"].(map[string]any)
	if f["kind"] != "polling" || f["lock"] != "busy" || !strings.Contains(text, "impatient") || figures["polls"] != 25.0 {
		t.Errorf("unexpected result: %v", f)
	}
	if counts, _ := a["counts"].(map[string]any); counts["polling"] != 1.0 || counts["deadlock"] != 0.0 {
		t.Errorf("unexpected result: %v", a["counts"])
	}
	one := srv.OK("GET", "/v1/locks/busy", "")
	if about, _ := one["attention"].([]any); len(about) != 1 {
		t.Errorf("unexpected result: %v", one)
	}
	if quiet := srv.OK("GET", "/v1/locks/quiet", ""); quiet["attention"] != nil {
		t.Errorf("unexpected result: %v", quiet)
	}
	for _, query := range []string{"limit=0", "limit=201", "limit=x", "limit=1&limit=2", "prefix=a"} {
		srv.Problem(400, apierr.CodeInvalidField, "GET", "/v1/attention?"+query, "")
	}
}

func TestSearchLocks(t *testing.T) {
	srv := servertest.Start(t)
	for i := range 300 {
		srv.OK("POST", fmt.Sprintf("/v1/locks/job-%03d", i), fmt.Sprintf(`{"owner":"Worker-%d","ttl":3600}`, i%3))
	}
	names := func(query string) (found []string) {
		for cursor := ""; ; {
			a := srv.OK("GET", "/v1/locks?"+query+cursor, "")
			locks, _ := a["locks"].([]any)
			for _, l := range locks {
				name, _ := l.(map[string]any)["name"].(string)
				found = append(found, name)
			}
			next, more := a["cursor"].(string)
			if !more {
				return found
			}
			cursor = "&cursor=" + next
		}
	}
	for query, want := range map[string]int{
		"contains=OB-29": 10, "contains=nothing": 0, "owner=worker-1": 100, "owner=worker-1&limit=7": 100, "owner=worker&contains=00&limit=2": 12,
		"contains=9&prefix=job-1&limit=1": 19, "owner=worker-2&consistency=stale": 100,
	} {
		if got := names(query); len(got) != want {
			t.Errorf("%s: %d locks, want %d: %v", query, len(got), want, got)
		}
	}
}
