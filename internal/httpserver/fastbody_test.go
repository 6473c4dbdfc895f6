package httpserver

import (
	"strings"
	"testing"

	"github.com/go-json-experiment/json/jsontext"
)

// usualBodies are typical request bodies.
var usualBodies = []string{
	`{"ttl":30}`,
	`{"key":"01234567890123456789012345678901","ttl":30,"wait":-1}`,
	`{"ttl": 0.5, "wait": 10, "owner": "host-1 (pid 17)", "metadata": "a/b{c}"}`,
	`{ "mode":"shared","lock_delay":0}`,
}

// usualBody records the raw values of its fields.
type usualBody struct{ ttl, wait, delay, key, mode, owner, metadata string }

func raw(name string, place func(*usualBody) *string) Field[usualBody] {
	return Field[usualBody]{Name: name, Read: func(into *usualBody, v jsontext.Value) error {
		*place(into) = string(v)
		return nil
	}}
}

var usualMembers = []Field[usualBody]{
	raw("ttl", func(b *usualBody) *string { return &b.ttl }), raw("wait", func(b *usualBody) *string { return &b.wait }),
	raw("lock_delay", func(b *usualBody) *string { return &b.delay }), raw("key", func(b *usualBody) *string { return &b.key }),
	raw("mode", func(b *usualBody) *string { return &b.mode }), raw("owner", func(b *usualBody) *string { return &b.owner }),
	raw("metadata", func(b *usualBody) *string { return &b.metadata }),
}

func TestReadFastAcceptsUsualBodies(t *testing.T) {
	for _, s := range usualBodies {
		if !readFast([]byte(s), &usualBody{}, usualMembers) {
			t.Errorf("readFast rejected %s", s)
		}
	}
}

// Whatever readFast accepts, the general decoder must accept with the same result.
func FuzzReadFast(f *testing.F) {
	for _, s := range usualBodies {
		f.Add(s)
	}
	for _, s := range []string{
		``, `{}`, `{`, `{"ttl":30`, `{"ttl":30}}`, `{"ttl":30} `, `{"ttl":30,}`, `{"ttl":30 }`, `{"ttl":030}`, `{"ttl":3.}`, `{"ttl":.5}`,
		`{"ttl":3e1}`, `{"ttl":-}`, `{"ttl":30,"ttl":30}`, `{"ttl":null}`, `{"ttl":"30"}`, `{"TTL":30}`, `{"owner":"a\"b"}`, `{"owner":"é"}`,
		"{\"owner\":\"a\x7fb\"}", "{\"owner\":\"a\nb\"}", `{"owner":"a}`, `{"slots":2}`, `{"key":"short"}`, `{30:"ttl"}`, `["ttl",30]`,
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		var fast, decoded usualBody
		if !readFast([]byte(s), &fast, usualMembers) {
			return
		}
		if err := DecodeObject(jsontext.NewDecoder(strings.NewReader(s)), &decoded, usualMembers); err != nil || fast != decoded {
			t.Errorf("%q: readFast got %+v, the decoder %+v, %v", s, fast, decoded, err)
		}
	})
}
