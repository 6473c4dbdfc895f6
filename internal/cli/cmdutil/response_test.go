package cmdutil

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

func TestCheckedRoutesExist(t *testing.T) {
	data, err := os.ReadFile("../../../api/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	var spec struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(data, &spec); err != nil {
		t.Fatal(err)
	}
	for route := range requiredFields {
		method, path, _ := strings.Cut(route, " ")
		if spec.Paths[path][strings.ToLower(method)] == nil {
			t.Errorf("%s is not in the OpenAPI document", route)
		}
		r := Request{Method: method, Path: strings.Replace(path, "{name}", "renew%2Fa", 1) + "?x=/"}
		if checkResponse(r, []byte(`{"message": "ok"}`)) == nil {
			t.Errorf("%s accepts a proxy's JSON", route)
		}
	}
}

func TestHasField(t *testing.T) {
	for body, want := range map[string]bool{
		`{"locks":[]}`:                 true,
		`{"a":{"b":[1]},"tasks":null}`: true,
		`{"locks":[ never read`:        true,
		`{"a":{"locks":[]}}`:           false,
		`{"a":"locks"}`:                false,
		`["locks"]`:                    false,
		`{"a":`:                        false,
		``:                             false,
	} {
		if got := hasField([]byte(body), []string{"locks", "tasks"}); got != want {
			t.Errorf("%s: got %v", body, got)
		}
	}
}
