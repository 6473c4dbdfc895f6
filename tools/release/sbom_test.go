package main

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	serverModule = "github.com/doubledutch-lock/doubledutch"
	clientModule = serverModule + "/client"
)

func TestSBOMOfTheServer(t *testing.T) {
	r := &release{version: "1.2.3", root: "../..", out: t.TempDir(), work: t.TempDir()}
	binary, err := r.build(runtime.GOOS, runtime.GOARCH)
	must(t, err)
	write := func() []byte {
		must(t, r.writeSBOM(binary))
		document, err := os.ReadFile(filepath.Join(r.out, "doubledutch_1.2.3_sbom.cdx.json"))
		must(t, err)
		return document
	}
	document := write()
	var bom cdx.BOM
	must(t, json.Unmarshal(document, &bom))
	schema := cycloneDXSchema(t)

	t.Run("matches the schema", func(t *testing.T) {
		must(t, schema.Validate(parseJSON(t, document)))
	})

	t.Run("fails the schema when damaged", func(t *testing.T) {
		for _, damage := range [][2]string{
			{`"bomFormat": "CycloneDX",`, ``},
			{`"type": "library"`, `"type": "module"`},
			{`"alg": "SHA-256"`, `"alg": "h1"`},
			{`"content": "`, `"content": "h1:`},
			{`"purl":`, `"url":`},
		} {
			damaged := bytes.Replace(document, []byte(damage[0]), []byte(damage[1]), 1)
			if schema.Validate(parseJSON(t, damaged)) == nil {
				t.Errorf("the schema accepts %#q in place of %#q", damage[1], damage[0])
			}
		}
	})

	t.Run("is reproducible", func(t *testing.T) {
		if bom.SerialNumber != "" || bom.Metadata.Timestamp != "" {
			t.Errorf("got the serial number %q and the timestamp %q, want neither", bom.SerialNumber, bom.Metadata.Timestamp)
		}
		if !bytes.Equal(document, write()) {
			t.Error("two SBOMs of the same binary differ")
		}
	})

	t.Run("lists the linked modules", func(t *testing.T) {
		modules, err := r.command(nil, "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", "./cmd/doubledutch").Output()
		must(t, err)
		want := slices.Compact(slices.Sorted(slices.Values(append(strings.Fields(string(modules)), "stdlib"))))
		got := []string{bom.Metadata.Component.Name}
		var refs []string
		for _, component := range *bom.Components {
			got, refs = append(got, component.Name), append(refs, component.BOMRef)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("got the components %q, want %q", got, want)
		}
		application := (*bom.Dependencies)[0]
		if application.Ref != "pkg:golang/"+serverModule+"@v1.2.3" || !slices.Equal(*application.Dependencies, refs) {
			t.Errorf("%s depends on %q, want the server to depend on %q", application.Ref, *application.Dependencies, refs)
		}
	})

	t.Run("has the hashes of go.sum", func(t *testing.T) {
		goSum, err := os.ReadFile(filepath.Join(r.root, "go.sum"))
		must(t, err)
		lines := strings.Split(string(goSum), "\n")
		for _, component := range *bom.Components {
			if component.Name == "stdlib" || component.Name == clientModule {
				continue
			}
			if component.Hashes == nil {
				t.Errorf("%s has no hash", component.Name)
				continue
			}
			hash := (*component.Hashes)[0]
			digest, err := hex.DecodeString(hash.Value)
			must(t, err)
			line := component.Name + " " + component.Version + " h1:" + base64.StdEncoding.EncodeToString(digest)
			if hash.Algorithm != cdx.HashAlgoSHA256 || !slices.Contains(lines, line) {
				t.Errorf("%s has the hash %v, which is not in go.sum", component.Name, hash)
			}
		}
	})
}

func TestSBOMDescribesTheLinkedCode(t *testing.T) {
	digest := bytes.Repeat([]byte{0xab}, 32)
	sum, hash := "h1:"+base64.StdEncoding.EncodeToString(digest), strings.Repeat("ab", 32)
	directory := &debug.Module{Path: "./directory", Version: "(devel)"}
	for _, c := range []struct {
		name            string
		module          debug.Module
		purl, hash, err string
	}{
		{
			name:   "version with a plus sign",
			module: debug.Module{Path: "example.org/a", Version: "v2.0.0+incompatible", Sum: sum},
			purl:   "pkg:golang/example.org/a@v2.0.0%2Bincompatible", hash: hash,
		},
		{
			name:   "replaced by another module",
			module: debug.Module{Path: "example.org/a", Version: "v1.0.0", Replace: &debug.Module{Path: "example.org/b", Version: "v1.1.0", Sum: sum}},
			purl:   "pkg:golang/example.org/b@v1.1.0", hash: hash,
		},
		{
			name:   "our module replaced by a directory",
			module: debug.Module{Path: clientModule, Version: "v0.0.0", Replace: directory},
			purl:   "pkg:golang/" + clientModule + "@v1.2.3",
		},
		{
			name:   "third-party module replaced by a directory",
			module: debug.Module{Path: serverModule + "-extras", Version: "v1.0.0", Replace: directory},
			err:    "./directory, has no version",
		},
		{
			name:   "no checksum",
			module: debug.Module{Path: "example.org/a", Version: "v1.0.0"},
			err:    "not a valid h1 checksum",
		},
		{
			name:   "truncated checksum",
			module: debug.Module{Path: "example.org/a", Version: "v1.0.0", Sum: sum[:len(sum)-4]},
			err:    "not a valid h1 checksum",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			component, err := moduleComponent(&c.module, serverModule, "v1.2.3")
			if c.err != "" {
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Errorf("got the error %v, want %q", err, c.err)
				}
				return
			}
			must(t, err)
			var hash string
			if component.Hashes != nil {
				hash = (*component.Hashes)[0].Value
			}
			if component.PackageURL != c.purl || hash != c.hash {
				t.Errorf("got %s with the hash %q, want %s with %q", component.PackageURL, hash, c.purl, c.hash)
			}
		})
	}
}

// cycloneDXSchema compiles the JSON schema that the cyclonedx-go module ships. The compiler has no
// HTTP loader, so a reference to a schema that is not added here is an error, not a download.
func cycloneDXSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/CycloneDX/cyclonedx-go").CombinedOutput()
	if err != nil {
		t.Fatalf("finding the module cyclonedx-go: %v\n%s", err, out)
	}
	dir := filepath.Join(strings.TrimSpace(string(out)), "schema")

	const base = "http://cyclonedx.org/schema/"
	bomSchema := "bom-" + sbomSpecVersion.String() + ".schema.json"
	compiler := jsonschema.NewCompiler()
	for name, file := range map[string]string{
		bomSchema:              bomSchema,
		"spdx.schema.json":     "spdx.schema.json",
		"jsf-0.82.schema.json": "jsf-0.82.schemax.json", // spelled so in the module
	} {
		content, err := os.ReadFile(filepath.Join(dir, file))
		must(t, err)
		must(t, compiler.AddResource(base+name, parseJSON(t, content)))
	}
	schema, err := compiler.Compile(base + bomSchema)
	must(t, err)
	return schema
}

func parseJSON(t *testing.T, content []byte) any {
	t.Helper()
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(content))
	must(t, err)
	return value
}
