package client

import (
	"net/http"
	"testing"
)

func TestListingFollowsItsCursorUntilAnError(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		pageOf := func(name, cursor string) *fakeResponse {
			return &fakeResponse{200, map[string]any{"locks": []any{map[string]any{"name": name}}, "cursor": cursor}}
		}
		pages := map[string]*fakeResponse{"": pageOf("a", "2"), "2": pageOf("b", "3"), "3": new(problemResponse(403, "forbidden"))}
		b.net.set(func(_ string, req *http.Request) fault { return fault{response: pages[req.URL.Query().Get("cursor")]} })

		var names string
		var lastErr error
		for lock, err := range b.client().List(t.Context(), "") {
			if lastErr = err; err != nil || len(names) > len(pages) {
				break
			}
			names += lock.Name
		}

		if names != "ab" {
			t.Errorf("got the locks %q, want a and b", names)
		}
		wantErr(t, lastErr, ErrRefused)
	})
}

func TestCallerMayLeaveAListingEarly(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		locks := []any{map[string]any{"name": "a"}, map[string]any{"name": "b"}}
		requests := b.injectAt("/v1/locks", fault{response: &fakeResponse{200, map[string]any{"locks": locks, "cursor": "2"}}})

		for _, err := range b.client().List(t.Context(), "") {
			if err != nil {
				t.Error(err)
			}
			break
		}

		if got := requests.Load(); got != 1 {
			t.Errorf("got %d requests, want 1", got)
		}
	})
}
