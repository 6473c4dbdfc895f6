package api_test

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"go.yaml.in/yaml/v4"

	"github.com/doubledutch-lock/doubledutch/api"
)

const (
	referencePage = "../docs/reference/http-api.md"
	errorsPage    = "../docs/reference/errors.md"
)

// generatedTable matches a table of the reference page. Its marker lists the schemas whose fields
// it shows, or is "routes" and the prefixes of the paths that it shows.
var generatedTable = regexp.MustCompile(`(?s)<!-- generated: ([\w /]+) -->\n.*?<!-- end -->`)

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
	page := readPage(t, referencePage)
	routes := listRoutes(t, &doc)
	tables, shown := 0, map[string]bool{}
	want := generatedTable.ReplaceAllStringFunc(page, func(table string) string {
		tables++
		marker := generatedTable.FindStringSubmatch(table)[1]
		if prefixes, ok := strings.CutPrefix(marker, "routes "); ok {
			table, routes = routeTable(routes, strings.Fields(prefixes))
		} else {
			table = withoutRepeatedRows(doc.fieldTable(t, strings.Fields(marker)), shown)
		}
		return "<!-- generated: " + marker + " -->\n" + table + "<!-- end -->"
	})
	switch {
	case tables == 0:
		t.Errorf("%s has no generated tables", referencePage)
	case len(routes) > 0:
		t.Errorf("no table in %s shows %v", referencePage, routes)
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
	page := readPage(t, errorsPage)
	for _, code := range doc.Components.Schemas["Code"].Value.Enum {
		if !strings.Contains(page, fmt.Sprintf("`%s`", code)) {
			t.Errorf("%s lacks %s", errorsPage, code)
		}
	}
}

func readPage(t *testing.T, path string) string {
	t.Helper()
	page, err := os.ReadFile(path)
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

// A route is a row of a route table.
type route struct{ path, row string }

// listRoutes returns the operations of the v1 API and of the server itself, in the document's order.
func listRoutes(t *testing.T, d *document) (routes []route) {
	t.Helper()
	resolved, err := openapi3.NewLoader().LoadFromData(api.YAML)
	if err != nil {
		t.Fatal(err)
	}
	for path, node := range entries(&d.Paths) {
		item := resolved.Paths.Value(path)
		for method := range entries(node) {
			if method == "parameters" {
				continue
			}
			method = strings.ToUpper(method)
			if op := item.GetOperation(method); strings.HasPrefix(path, "/v1/") || slices.Contains(op.Tags, "server") {
				routes = append(routes, route{path, fmt.Sprintf("| `%s %s` | %s | %s |\n", method, path, op.Summary, inputs(item, op))})
			}
		}
	}
	return routes
}

// inputs names the headers, the query parameters and the body fields of an operation.
func inputs(item *openapi3.PathItem, op *openapi3.Operation) string {
	const longestList = 8 // a larger body has a table of its own
	var names []string
	for _, p := range slices.Concat(item.Parameters, op.Parameters) {
		switch {
		case p.Value.In == openapi3.ParameterInQuery:
			names = append(names, "`?"+p.Value.Name+"`")
		case p.Value.In == openapi3.ParameterInHeader && p.Value.Required:
			names = append(names, "`"+p.Value.Name+":`")
		}
	}
	if op.RequestBody != nil {
		fields := fieldNames(op.RequestBody.Value.Content.Get("application/json").Schema.Value)
		if len(fields) > longestList {
			return strings.Join(append(names, "See the table of fields"), ", ")
		}
		for _, field := range fields {
			names = append(names, "`"+field+"`")
		}
	}
	return strings.Join(names, ", ")
}

// fieldNames returns the sorted fields of a schema, and of the schemas that it combines.
func fieldNames(s *openapi3.Schema) []string {
	names := slices.Collect(maps.Keys(s.Properties))
	for _, part := range slices.Concat(s.AllOf, s.OneOf, s.AnyOf) {
		names = append(names, fieldNames(part.Value)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// routeTable shows the routes whose paths start with one of the prefixes, and returns the others.
func routeTable(routes []route, prefixes []string) (table string, others []route) {
	table = "| Request | Purpose | Parameters |\n|---|---|---|\n"
	for _, r := range routes {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(r.path, prefix) }) {
			table += r.row
		} else {
			others = append(others, r)
		}
	}
	return table, others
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
