package v1

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
)

// Ignoring an unsupported filter would return tasks that the client did not ask for.
func TestTasksAreNotSearched(t *testing.T) {
	for _, query := range []string{"owner=ann", "contains=report", "candidates=true"} {
		c := httpserver.NewCall(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/tasks?"+query, nil))
		if err := (&Frontend{}).listTasks(c); err == nil || apierr.From(err).Code != apierr.CodeInvalidRequest {
			t.Errorf("%s: %v", query, err)
		}
	}
}
