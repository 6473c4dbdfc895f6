package server_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// validBodies has a body for each form of the operations whose bodies have defaults. @ stands for
// a name that is used only once.
var validBodies = map[string][]string{
	"POST /v1/locks/{name}": {`{}`, `{"mode":"shared"}`, `{"slots":2}`, `{"slots":2,"per":60}`, `{"tree":true}`, `{"wait":1,"poll":1}`},
	"POST /v1/locks": {
		`{"names":["@a","@b"]}`, `{"names":[{"name":"@a","mode":"shared"},{"name":"@b/","tree":true}]}`,
		`{"any":[{"name":"@a"},{"name":"@b","slots":2}]}`,
	},
	"POST /v1/tasks/{name}":        {`{}`, `{"every":60}`, `{"cron":"* * * * *"}`, `{"revision":3}`, `{"at_most_once":true}`},
	"POST /v1/tasks/{name}/due":    {`{"every":60}`, `{"cron":"* * * * *"}`},
	"POST /v1/tasks/{name}/fail":   {`{"key":"0123456789abcdef0123456789abcdef"}`},
	"POST /v1/tasks/{name}/renew":  {`{"key":"0123456789abcdef0123456789abcdef"}`},
	"POST /v1/tasks/{name}/settle": {`{"verdict":"done"}`, `{"verdict":"done","token":1}`},
	"POST /v1/tasks/{name}/stop":   {`{"token":1,"reason":"r"}`},
	"POST /v1/locks/{name}/ask":    {`{"reason":"r"}`},
	"POST /terraform/{name}":       {`{"ID":"@"}`},
	"DELETE /terraform/{name}":     {`{"ID":"@"}`},
}

// Generated clients send every default that the document declares, so the server must accept a
// request with its defaults whenever it accepts the request without them.
func TestDeclaredDefaultsAreAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		names, tested := 0, 0
		send := func(method, path string, query url.Values, body string) *servertest.Response {
			names++
			name := fmt.Sprintf("n%d", names)
			path = strings.NewReplacer("{name}", name+"%2F", "{lifetime}", "30", "{profile}", "goroutine").Replace(path) // the slash is for subtree locks
			return srv.Do(method, path+"?"+query.Encode(), strings.ReplaceAll(body, "@", name))
		}
		for path, item := range servertest.Document(t).Paths.Map() {
			for method, op := range item.Operations() {
				required, all := url.Values{}, url.Values{}
				for _, p := range slices.Concat(item.Parameters, op.Parameters) {
					switch value := p.Value.Schema.Value.Default; {
					case value != nil && p.Value.In != "query":
						t.Errorf("%s %s: this test cannot send the default of the %s %s", method, path, p.Value.In, p.Value.Name)
					case value != nil:
						all.Set(p.Value.Name, fmt.Sprint(value))
					case p.Value.Required && p.Value.In == "query":
						required.Set(p.Value.Name, "1")
						all.Set(p.Value.Name, "1")
					}
				}
				bodies := validBodies[method+" "+path]
				if bodies == nil {
					bodies = []string{""}
				}
				for _, body := range bodies {
					filled := withDefaults(t, op, body)
					if filled == body && len(all) == len(required) {
						continue
					}
					tested++
					without, with := send(method, path, required, body), send(method, path, all, filled)
					if without.Status == 400 || with.Status != without.Status {
						t.Errorf("%s %s: got %d %s for %s, and %d %s for %s and ?%s",
							method, path, without.Status, without.Body, body, with.Status, with.Body, filled, all.Encode())
					}
				}
			}
		}
		if tested < 25 {
			t.Errorf("tested %d requests, want at least 25", tested)
		}
	})
}

// withDefaults returns body with the defaults of the fields that it lacks.
func withDefaults(t *testing.T, op *openapi3.Operation, body string) string {
	t.Helper()
	if op.RequestBody == nil || op.RequestBody.Value.Content["application/json"] == nil {
		return body
	}
	value := map[string]any{}
	if err := json.Unmarshal([]byte(body), &value); body != "" && err != nil {
		t.Fatal(err)
	}
	if !addDefaults(op.RequestBody.Value.Content["application/json"].Schema, value) {
		return body
	}
	filled, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(filled)
}

// addDefaults adds defaults to all objects in value, and reports whether there were any.
func addDefaults(ref *openapi3.SchemaRef, value any) (added bool) {
	if ref == nil {
		return false
	}
	s := ref.Value
	for _, part := range slices.Concat(s.AllOf, s.OneOf) {
		added = addDefaults(part, value) || added
	}
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			added = addDefaults(s.Items, item) || added
		}
	case map[string]any:
		for name, field := range s.Properties {
			if value[name] == nil && field.Value.Default != nil {
				value[name], added = field.Value.Default, true
			}
			added = addDefaults(field, value[name]) || added
		}
	}
	return added
}

func TestListsHaveTheDeclaredDefaultLength(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for i := range 101 {
			srv.Hold(fmt.Sprint("lock", i), i, "")
		}
		for i := range 21 { // each failed task is a finding
			task := fmt.Sprint("/v1/tasks/task", i)
			claim := srv.OK("POST", task, `{"max_attempts":1}`)
			srv.OK("POST", task+"/fail", fmt.Sprintf(`{"key":%q}`, claim["key"]))
		}

		for _, list := range []struct{ path, field string }{{"/v1/locks", "locks"}, {"/v1/attention", "findings"}} {
			limit := servertest.Document(t).Paths.Value(list.path).Get.Parameters.GetByInAndName("query", "limit")
			entries, _ := srv.OK("GET", list.path, "")[list.field].([]any)
			if want := limit.Schema.Value.Default; float64(len(entries)) != want {
				t.Errorf("GET %s has %d entries, want %v", list.path, len(entries), want)
			}
		}
	})
}
