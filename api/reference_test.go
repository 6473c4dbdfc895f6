package api_test

import (
	"cmp"
	"fmt"
	"iter"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"go.yaml.in/yaml/v4"

	"github.com/doubledutch-lock/doubledutch/api"
)

const referencePage = "../docs/reference/http-api.md"

// generatedTable matches a table of the reference page. Its marker lists the schemas whose fields
// it shows, or is "routes".
var generatedTable = regexp.MustCompile(`(?s)<!-- generated: ([\w ]+) -->\n.*?<!-- end -->`)

// document is the part of the OpenAPI document that the tables need. It uses yaml.Node to preserve
// the order of paths and fields.
type document struct {
	Paths      yaml.Node
	Components struct{ Schemas map[string]schema }
}

type schema struct {
	Ref         string `yaml:"$ref"`
	Type        string
	Description string
	Default     string
	Properties  yaml.Node
}

func TestGeneratedTablesAreCurrent(t *testing.T) {
	var doc document
	if err := yaml.Unmarshal(api.YAML, &doc); err != nil {
		t.Fatal(err)
	}
	page := readReference(t)
	tables, shown := 0, map[string]bool{}
	want := generatedTable.ReplaceAllStringFunc(page, func(table string) string {
		tables++
		marker := generatedTable.FindStringSubmatch(table)[1]
		if marker == "routes" {
			table = doc.routeTable(t, generatedTable.ReplaceAllString(page, ""))
		} else {
			table = doc.fieldTable(t, strings.Fields(marker))
		}
		table = withoutRepeatedRows(table, shown)
		return "<!-- generated: " + marker + " -->\n" + table + "<!-- end -->"
	})
	switch {
	case tables == 0:
		t.Errorf("%s has no generated tables", referencePage)
	case *update:
		if err := os.WriteFile(referencePage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	case page != want:
		t.Errorf("the tables in %s are out of date; run go generate ./api", referencePage)
	}
}

// withoutRepeatedRows replaces the fields that an earlier table has described with one row.
func withoutRepeatedRows(table string, shown map[string]bool) (result string) {
	var repeated []string
	for row := range strings.Lines(table) {
		if field, _, _ := strings.Cut(strings.TrimPrefix(row, "| "), " "); shown[row] && strings.HasPrefix(field, "`") {
			repeated = append(repeated, field)
			continue
		}
		shown[row] = true
		result += row
	}
	if repeated != nil {
		result += "| " + strings.Join(repeated, ", ") + " | | | As above. |\n"
	}
	return result
}

func TestReferenceListsEveryErrorCode(t *testing.T) {
	doc, err := openapi3.NewLoader().LoadFromData(api.JSON)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(readReference(t), "\n## Errors\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, code := range doc.Components.Schemas["Code"].Value.Enum {
		if !strings.Contains(section, fmt.Sprintf("`%s`", code)) {
			t.Errorf("the Errors section of %s lacks %s", referencePage, code)
		}
	}
}

func readReference(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// entries yields the keys and values of a YAML mapping, in order.
func entries(mapping *yaml.Node) iter.Seq2[string, *yaml.Node] {
	return func(yield func(string, *yaml.Node) bool) {
		for pair := range slices.Chunk(mapping.Content, 2) {
			if !yield(pair[0].Value, pair[1]) {
				return
			}
		}
	}
}

// routeTable lists the operations of the v1 API and of the server itself.
// routeTable lists the routes that the text of the page does not mention.
func (d *document) routeTable(t *testing.T, text string) string {
	t.Helper()
	table := "| Request | Purpose |\n|---|---|\n"
	for path, item := range entries(&d.Paths) {
		for method, node := range entries(item) {
			if method == "parameters" {
				continue
			}
			var op struct {
				Summary string
				Tags    []string
			}
			if err := node.Decode(&op); err != nil {
				t.Fatal(err)
			}
			route := strings.ToUpper(method) + " " + path
			mentioned := strings.Contains(text, "`"+route+"`") || strings.Contains(text, "`"+route+"?")
			if !mentioned && (strings.HasPrefix(path, "/v1/") || slices.Contains(op.Tags, "server")) {
				table += fmt.Sprintf("| `%s` | %s |\n", route, op.Summary)
			}
		}
	}
	return table
}

// fieldTable lists the fields of the named schemas.
func (d *document) fieldTable(t *testing.T, schemas []string) string {
	t.Helper()
	table := "| Field | Type | Default | Description |\n|---|---|---|---|\n"
	for _, name := range schemas {
		properties := d.Components.Schemas[name].Properties
		if len(properties.Content) == 0 {
			t.Fatalf("schema %s has no fields", name)
		}
		for field, node := range entries(&properties) {
			var s schema
			if err := node.Decode(&s); err != nil {
				t.Fatal(err)
			}
			base := d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")]
			description := strings.Join(strings.Fields(cmp.Or(s.Description, base.Description)), " ")
			table += fmt.Sprintf("| `%s` | %s | %s | %s |\n", field, cmp.Or(s.Type, base.Type), cmp.Or(s.Default, base.Default), description)
		}
	}
	return table
}
