//go:build linux && compat

package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

func TestOpenAPIKeepsOperationsAndFields(t *testing.T) {
	requireSuperset(t, 1000, func(t *testing.T, tr tree) surface { return loadAPI(t, tr).facts })
}

// Requests that were valid must stay valid, so no input may become mandatory.
func TestOpenAPIRequiresNoNewInput(t *testing.T) {
	before, after := loadAPI(t, previous), loadAPI(t, current)
	for input, parent := range after.requiredInputs {
		if _, was := before.requiredInputs[input]; !was && before.facts[parent] {
			t.Errorf("%s is required, and was not in %s", input, previousRelease)
		}
	}
}

// api is an OpenAPI document with its references resolved and its prose left out.
type api struct {
	facts surface
	// requiredInputs maps each required parameter or request field to the fact that contains it.
	requiredInputs map[string]string
}

func loadAPI(t *testing.T, tr tree) *api {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromFile(filepath.Join(tr.root, "api", "openapi.json"))
	if err != nil {
		t.Fatal(err)
	}
	a := &api{surface{}, map[string]string{}}
	for name := range doc.Components.Schemas {
		a.facts.add("schema %s", name) // generated clients name their types after it
	}
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			a.addOperation(method+" "+path, op, item.Parameters)
		}
	}
	return a
}

func (a *api) addOperation(at string, op *openapi3.Operation, shared openapi3.Parameters) {
	a.facts[at] = true
	a.facts.add("%s has ID %s", at, op.OperationID)
	for _, p := range slices.Concat(shared, op.Parameters) {
		if strings.HasPrefix(op.OperationID, "classic") && p.Value.Name == "Lock-Name" {
			// A duplicate key in the previous document hid the parameter that these routes require.
			p = &openapi3.ParameterRef{Value: openapi3.NewQueryParameter("lockname").WithRequired(true).WithSchema(p.Value.Schema.Value)}
		}
		name := fmt.Sprintf("%s %s parameter %s", at, p.Value.In, p.Value.Name)
		a.addSchema(name, p.Value.Schema, true, nil)
		if p.Value.Required {
			a.requiredInputs[name] = at
		}
	}
	if op.RequestBody != nil {
		for mediaType, content := range op.RequestBody.Value.Content {
			a.addSchema(at+" request "+mediaType, content.Schema, true, nil)
		}
	}
	for status, response := range op.Responses.Map() {
		name := at + " response " + status
		a.facts[name] = true
		for header := range response.Value.Headers {
			a.facts.add("%s header %s", name, strings.ToLower(header))
		}
		for mediaType, content := range response.Value.Content {
			a.addSchema(name+" "+mediaType, content.Schema, false, nil)
		}
	}
}

// addSchema flattens a schema. Compositions are merged into their parent, so that refactoring the
// document is not reported as a change.
func (a *api) addSchema(at string, ref *openapi3.SchemaRef, input bool, ancestors []*openapi3.Schema) {
	if ref == nil || slices.Contains(ancestors, ref.Value) {
		return
	}
	s := ref.Value
	ancestors = append(ancestors, s)
	a.facts[at] = true
	for _, typ := range s.Type.Slice() {
		a.facts.add("%s has type %s", at, typ)
	}
	for _, value := range s.Enum {
		a.facts.add("%s may be %v", at, value)
	}
	if s.Default != nil {
		a.facts.add("%s defaults to %v", at, s.Default)
	}
	for _, field := range s.Required {
		if input {
			a.requiredInputs[at+" ."+field] = at
		} else {
			a.facts.add("%s always has %s", at, field)
		}
	}
	for field, schema := range s.Properties {
		a.addSchema(at+" ."+field, schema, input, ancestors)
	}
	a.addSchema(at+"[]", s.Items, input, ancestors)
	for _, part := range slices.Concat(s.AllOf, s.OneOf, s.AnyOf) {
		a.addSchema(at, part, input, ancestors)
	}
}
