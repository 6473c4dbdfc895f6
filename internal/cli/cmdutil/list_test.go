package cmdutil

import (
	"fmt"
	"testing"
)

func TestDecodePage(t *testing.T) {
	type item struct {
		Name string `json:"name"`
	}
	for body, want := range map[string]string{
		`{"locks":[{"name":"a"},{"name":"b","new":{}}]}`:                  `[{a} {b}] ""`,
		`{"cursor":"c","other":{"locks":[1]},"locks":[{"name":"a"}]}`:     `[{a}] "c"`,
		` { "locks" : null , "cursor" : null } `:                          `[] ""`,
		"{\"locks\":[{\"name\":\"a\xff\"}],\"cursor\":\"c\",\"age\":0.5}": "[{a\uFFFD}] \"c\"",
		`{"locks":{}}`:            "an error",
		`{"locks":[{"name":1}]}`:  "an error",
		`{"locks":[],"cursor":1}`: "an error",
		`{"locks":[]`:             "an error",
	} {
		items, cursor, err := decodePage[item]([]byte(body), "locks")
		got := fmt.Sprintf("%v %q", items, cursor)
		if err != nil {
			got = "an error"
		}
		if got != want {
			t.Errorf("%s: got %s (%v), want %s", body, got, err, want)
		}
	}
}
