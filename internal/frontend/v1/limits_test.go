package v1_test

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// A client takes several permits, and is told which; a limit counts for everybody, whatever they say.
func TestPermitsAndLimits(t *testing.T) {
	srv := servertest.Start(t)
	for _, step := range []struct {
		status                   int
		method, path, body, want string
	}{
		{200, "POST", "/v1/locks/gpu", `{"slots": 4, "take": 2}`, `"slots":4,"take":2,"permits":[1,2]`},
		{200, "POST", "/v1/locks/gpu", `{"slots": 4}`, `"slots":4,"permits":[3]`},
		{409, "POST", "/v1/locks/gpu", `{"slots": 4, "take": 2}`, `"slots":4,"taken":3`},
		{409, "POST", "/v1/locks/gpu", `{"slots": 5}`, `"code":"mode_mismatch","slots":4`},
		{400, "POST", "/v1/locks/gpu", `{"slots": 4, "take": 5}`, `"field":"take"`},
		{400, "POST", "/v1/locks/other", `{"take": 2}`, `say how many slots`},
		{200, "GET", "/v1/locks/gpu", "", `"slots":4,"taken":3`},
		{200, "POST", "/v1/locks", `{"names": ["z", {"name": "b", "slots": 3, "take": 2}, {"name": "a", "slots": 2}]}`, `{"name":"b","mode":"exclusive","slots":3,"take":2,"permits":[1,2]},{"name":"a","mode":"exclusive","slots":2,"permits":[1]}`},

		{404, "GET", "/v1/limits/api", "", `"code":"not_found"`},
		{400, "PUT", "/v1/limits/api", `{}`, `"field":"slots"`},
		{200, "PUT", "/v1/limits/api", `{"slots": 3}`, `{"name":"api","slots":3,"taken":0,"queue_length":0}`},
		{200, "POST", "/v1/locks/api", `{"slots": 9, "take": 2}`, `"slots":3,"take":2,"permits":[1,2]`},
		{200, "POST", "/v1/locks/api", ``, `"slots":3,"permits":[3]`},
		{409, "POST", "/v1/locks/api", `{"take": 4}`, `"code":"too_few_slots","slots":3`},
		{200, "GET", "/v1/limits?prefix=a", "", `{"limits":[{"name":"api","slots":3,"taken":3,"queue_length":0}]}`},
		{200, "GET", "/v1/limits?limit=1", "", `"cursor":`},
		{200, "GET", "/v1/locks/api", "", `"limited":true`},
		{409, "PUT", "/v1/limits/z", `{"slots": 3}`, `"code":"mode_mismatch"`},
		{200, "DELETE", "/v1/limits/api", "", `{"removed":true}`},

		{200, "PUT", "/v1/limits/llm", `{"slots": 2000000, "per": 60}`, `{"name":"llm","slots":2000000,"per":60,"taken":0,"queue_length":0}`},
		{200, "POST", "/v1/locks/llm", `{"take": 1500000, "key": "` + key(7) + `"}`, `"slots":2000000,"per":60,"take":1500000,"waited"`},
		{409, "POST", "/v1/locks/llm", `{"take": 600000}`, `"slots":2000000,"per":60,"taken":1500000`},
		{400, "DELETE", "/v1/locks/llm?used=-1", "", `"field":"used"`},
		{200, "DELETE", "/v1/locks/llm?used=7", "", `{"released":true}`},
		{200, "GET", "/v1/locks/llm", "", `"slots":2000000,"per":60,"taken":7,"limited":true`},
		{400, "POST", "/v1/locks/mail", `{"per": 60}`, `"field":"per"`},
		{200, "POST", "/v1/locks/mail", `{"slots": 1, "per": 0.5}`, `"slots":1,"per":0.5,"waited"`},
		{409, "POST", "/v1/locks/mail", `{"slots": 1}`, `"code":"mode_mismatch","slots":1,"per":0.5`},
		{404, "DELETE", "/v1/limits/api", "", `"code":"not_found"`},
	} {
		var headers []string
		if step.method == "DELETE" {
			headers = []string{"Lock-Key", key(7)}
		}
		if a := srv.Want(step.status, "*", step.method, step.path, step.body, headers...); !strings.Contains(a.Body, step.want) {
			t.Errorf("%s %s %s: %s is not in %s", step.method, step.path, step.body, step.want, a.Body)
		}
	}
}
