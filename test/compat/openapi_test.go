//go:build linux && compat

package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/releases"
	"github.com/getkin/kin-openapi/openapi3"
)

func TestOpenAPIKeepsOperationsAndFields(t *testing.T) {
	requireSuperset(t, 90_000, func(t *testing.T, tr tree) surface { return loadAPI(t, tr).facts })
}

// Requests that were valid must stay valid, so no input may get a new requirement.
func TestOpenAPIHasNoNewRequirement(t *testing.T) {
	before, after := loadAPI(t, previous), loadAPI(t, current)
	if len(before.requirements) < 100 {
		t.Fatalf("extracted %d requirements from %s, want at least 100", len(before.requirements), releases.Previous)
	}
	added := differences{}
	for requirement, subject := range after.requirements {
		if _, existed := before.requirements[requirement]; !existed && before.facts[subject] {
			added[requirement] = ""
		}
	}
	requireDeliberate(t, added)
}

// The values that an input accepts must not become fewer, and those of an output not more.
func TestOpenAPIKeepsBounds(t *testing.T) {
	before, after := loadAPI(t, previous), loadAPI(t, current)
	if len(before.bounds) < 100 {
		t.Fatalf("extracted %d bounds from %s, want at least 100", len(before.bounds), releases.Previous)
	}
	changed := differences{}
	for b, now := range after.bounds {
		if was := before.valueOf(b); b.input && before.facts[b.at] && b.isTighter(now, was) {
			changed[b.at+" accepts less: "+b.keyword] = fmt.Sprintf("It went from %v to %v.", was, now)
		}
	}
	for b, was := range before.bounds {
		if now := after.valueOf(b); !b.input && after.facts[b.at] && b.isTighter(was, now) {
			changed[b.at+" may have new values: "+b.keyword] = fmt.Sprintf("It went from %v to %v.", was, now)
		}
	}
	requireDeliberate(t, changed)
}

// A bound is a keyword of one schema that limits its values, such as maximum or minLength.
type bound struct {
	at, keyword string
	input       bool
}

func (b bound) isUpper() bool { return strings.HasPrefix(b.keyword, "max") }

// isTighter reports whether the bound allows fewer values at x than at y.
func (b bound) isTighter(x, y float64) bool {
	if b.isUpper() {
		return x < y
	}
	return x > y
}

// valueOf returns the value of b, which is infinite if the document does not have the bound.
func (a *api) valueOf(b bound) float64 {
	switch value, ok := a.bounds[b]; {
	case ok:
		return value
	case b.isUpper():
		return math.Inf(1)
	}
	return math.Inf(-1)
}

// addBounds records the bounds of s. Of several schemas in a composition, the tightest counts.
func (a *api) addBounds(at string, s *openapi3.Schema, input bool) {
	var keywords map[string]any
	text, _ := json.Marshal(s) // it was read from JSON
	_ = json.Unmarshal(text, &keywords)
	for keyword, value := range keywords {
		n, isNumber := value.(float64)
		switch keyword {
		case "exclusiveMinimum":
			keyword, n = "minimum", math.Nextafter(n, math.Inf(1))
		case "exclusiveMaximum":
			keyword, n = "maximum", math.Nextafter(n, math.Inf(-1))
		}
		b := bound{at, keyword, input}
		if isNumber && (b.isUpper() || strings.HasPrefix(keyword, "min")) && b.isTighter(n, a.valueOf(b)) {
			a.bounds[b] = n
		}
	}
}

// api is an OpenAPI document with its references resolved and its prose left out.
type api struct {
	facts surface
	// requirements maps each requirement on a request to the fact that it restricts. For example, a
	// required field restricts the body that contains it.
	requirements map[string]string
	bounds       map[bound]float64
}

// loadedAPIs caches the results of loadAPI, which takes seconds. The tests that use it are not parallel.
var loadedAPIs = map[tree]*api{}

func loadAPI(t *testing.T, tr tree) *api {
	t.Helper()
	if a := loadedAPIs[tr]; a != nil {
		return a
	}
	doc, err := openapi3.NewLoader().LoadFromFile(filepath.Join(tr.root, "api", "openapi.json"))
	if err != nil {
		t.Fatal(err)
	}
	a := &api{surface{}, map[string]string{}, map[bound]float64{}}
	for name := range doc.Components.Schemas {
		a.facts.add("schema %s", name) // generated clients name their types after it
	}
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			a.addOperation(method+" "+path, op, item.Parameters)
			a.addSecurity(method+" "+path, *cmp.Or(op.Security, &doc.Security))
		}
	}
	loadedAPIs[tr] = a
	return a
}

func (a *api) addOperation(at string, op *openapi3.Operation, shared openapi3.Parameters) {
	a.facts[at] = true
	a.facts.add("%s has ID %s", at, op.OperationID)
	for _, p := range slices.Concat(shared, op.Parameters) {
		name := fmt.Sprintf("%s %s parameter %s", at, p.Value.In, p.Value.Name)
		a.addSchema(name, p.Value.Schema, true, nil)
		if p.Value.Required {
			a.requirements[name+" is required"] = at
		}
	}
	if op.RequestBody != nil {
		if op.RequestBody.Value.Required {
			a.requirements[at+" requires a body"] = at
		}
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

// addSecurity records each combination of credentials that an operation accepts.
func (a *api) addSecurity(at string, alternatives openapi3.SecurityRequirements) {
	if len(alternatives) == 0 {
		alternatives = openapi3.SecurityRequirements{{}} // both spellings mean that none are needed
	}
	for _, schemes := range alternatives {
		a.facts.add("%s accepts the credentials %v", at, slices.Sorted(maps.Keys(schemes)))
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
	if s.Format != "" { // generated clients choose their types by it
		a.facts.add("%s has format %s", at, s.Format)
	}
	if s.Pattern != "" {
		a.facts.add("%s matches %s", at, s.Pattern)
	}
	if input && s.Pattern != "" {
		a.requirements[at+" must match "+s.Pattern] = at
	}
	if input && len(s.Enum) > 0 {
		a.requirements[at+" must be one of a list of values"] = at
	}
	a.addBounds(at, s, input)
	for _, value := range s.Enum {
		a.facts.add("%s may be %v", at, value)
	}
	if s.Default != nil {
		a.facts.add("%s defaults to %v", at, s.Default)
	}
	for _, field := range s.Required {
		if input {
			a.requirements[at+" ."+field+" is required"] = at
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
