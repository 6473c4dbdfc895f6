package v1

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// TestTasksAreNotSearched: a listing that ignored such a parameter would show tasks that were not asked for.
func TestTasksAreNotSearched(t *testing.T) {
	for _, query := range []string{"owner=ann", "contains=report", "candidates=true"} {
		c := httpserver.NewCall(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/tasks?"+query, nil))
		if err := (&Frontend{}).listTasks(c); err == nil || service.AsRefusal(err).Code != service.CodeInvalidRequest {
			t.Errorf("%s: %v", query, err)
		}
	}
}
