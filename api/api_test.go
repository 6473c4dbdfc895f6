package api_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"go.yaml.in/yaml/v4"

	"github.com/doubledutch-lock/doubledutch/api"
)

var update = flag.Bool("update", false, "regenerate the files that derive from openapi.yaml")

func TestGeneratedJSONIsCurrent(t *testing.T) {
	want := toJSON(t, api.YAML)
	if *update {
		if err := os.WriteFile("openapi.json", want, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if !bytes.Equal(want, api.JSON) {
		t.Fatal("openapi.json is out of date; run go generate ./api")
	}
}

// The YAML is loaded as well as the JSON, because only a strict YAML parser rejects duplicate keys.
func TestDocumentIsValid(t *testing.T) {
	for name, data := range map[string][]byte{"openapi.yaml": api.YAML, "openapi.json": api.JSON} {
		doc, err := openapi3.NewLoader().LoadFromData(data)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := doc.Validate(t.Context(), openapi3.EnableExamplesValidation()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if !doc.IsOpenAPI31OrLater() {
			t.Errorf("%s is not OpenAPI 3.1", name)
		}
	}
}

// toJSON converts YAML to JSON and preserves the order of keys.
func toJSON(t *testing.T, data []byte) []byte {
	t.Helper()
	var doc yaml.Node
	if err := yaml.Unmarshal(data, &doc); err != nil {
		t.Fatal(err)
	}
	var flat bytes.Buffer
	writeNode(t, &flat, doc.Content[0])
	var out bytes.Buffer
	if err := json.Indent(&out, flat.Bytes(), "", " "); err != nil {
		t.Fatal(err)
	}
	out.WriteByte('\n')
	return out.Bytes()
}

func writeNode(t *testing.T, w *bytes.Buffer, n *yaml.Node) {
	t.Helper()
	switch n.Kind {
	case yaml.MappingNode:
		w.WriteByte('{')
		for i := 0; i < len(n.Content); i += 2 {
			if i > 0 {
				w.WriteByte(',')
			}
			w.Write(scalar(t, n.Content[i].Value))
			w.WriteByte(':')
			writeNode(t, w, n.Content[i+1])
		}
		w.WriteByte('}')
	case yaml.SequenceNode:
		w.WriteByte('[')
		for i, c := range n.Content {
			if i > 0 {
				w.WriteByte(',')
			}
			writeNode(t, w, c)
		}
		w.WriteByte(']')
	default:
		var v any
		if err := n.Decode(&v); err != nil {
			t.Fatal(err)
		}
		w.Write(scalar(t, v))
	}
}

func scalar(t *testing.T, v any) []byte {
	t.Helper()
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		t.Fatal(err)
	}
	return bytes.TrimSpace(b.Bytes())
}
