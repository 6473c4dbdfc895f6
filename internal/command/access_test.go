package command

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
)

// A connection without a secret stays logged in for as long as its access token has the same proof.
// Each new field of an access token must be added here.
func TestWhichFieldsArePartOfTheProof(t *testing.T) {
	changes := map[string]struct {
		value   string
		isProof bool
	}{
		"issuer":      {`"https://issuer.example"`, true},
		"audience":    {`"locks"`, true},
		"claims":      {`{name: "ref" values: "main"}`, true},
		"certificate": {`"web.example"`, true},

		// Each request looks its secret up again.
		"sha256":      {`"hash"`, false},
		"sha1_twice":  {`"hash"`, false},
		"old_secrets": {`{expires: 1}`, false},

		"name":            {`"web"`, false},
		"rights":          {`"admin"`, false},
		"expires":         {"1", false}, // each request checks it
		"created":         {"1", false},
		"by":              {`"operator"`, false},
		"max_locks":       {"1", false},
		"max_waiting":     {"1", false},
		"max_requests":    {"1", false},
		"max_sessions":    {"1", false},
		"max_tasks":       {"1", false},
		"max_rate_limits": {"1", false},
		"max_head_start":  {"1", false},
	}

	original := &AccessToken{}
	fields := original.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		name := string(fields.Get(i).Name())
		change, isListed := changes[name]
		if !isListed {
			t.Errorf("%s: missing from the table", name)
			continue
		}

		changed := &AccessToken{}
		if err := prototext.Unmarshal([]byte(name+": "+change.value), changed); err != nil {
			t.Fatal(err)
		}
		if got, want := SameProof(original, changed), !change.isProof; got != want {
			t.Errorf("after a change of %s: SameProof returned %v, want %v", name, got, want)
		}
	}
}
