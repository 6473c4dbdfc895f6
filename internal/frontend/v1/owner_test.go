package v1_test

import (
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// Acquires and claims inherit the owner of their session.
func TestOwnerOfTheSessionIsShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		events := openStream(srv, "/v1/events")
		srv.OK("POST", "/v1/sessions", `{"id":"`+key(1)+`","owner":"worker-3"}`)
		srv.OK("POST", "/v1/locks/a", `{"session":"`+key(1)+`","key":"`+key(2)+`"}`)
		srv.OK("POST", "/v1/tasks/a", `{"session":"`+key(1)+`","key":"`+key(3)+`"}`)
		for _, kind := range []string{"granted", "task_claimed"} {
			if e := wantEvent(srv, events, kind, "a"); e.data["owner"] != "worker-3" {
				t.Errorf("%s: %v", kind, e.data)
			}
		}
		owner := func(a map[string]any) any { return a["owner"] }
		held := srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/a", "")
		if h, _ := held["holder"].(map[string]any); owner(h) != "worker-3" {
			t.Errorf("rejected acquire: got %v, want owner worker-3", held)
		}
		lock := srv.OK("GET", "/v1/locks/a", "")
		if hs, _ := lock["holders"].([]any); len(hs) != 1 || owner(hs[0].(map[string]any)) != "worker-3" {
			t.Errorf("GET of the lock: got %v, want owner worker-3", lock)
		}
		if a := srv.OK("POST", "/v1/tasks/a", ""); owner(a) != "worker-3" {
			t.Errorf("running task: got %v, want owner worker-3", a)
		}
		srv.OK("POST", "/v1/tasks/a/complete", `{"key":"`+key(3)+`"}`)
		if a := srv.OK("GET", "/v1/tasks/a", ""); owner(a) != "worker-3" {
			t.Errorf("finished task: got %v, want owner worker-3", a)
		}
	})
}
