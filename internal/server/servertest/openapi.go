package servertest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"github.com/doubledutch-lock/doubledutch/api"
	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// document loads the OpenAPI document and makes it strict: a response may contain only documented
// fields.
var document = sync.OnceValues(func() (*openapi3.T, error) {
	doc, err := openapi3.NewLoader().LoadFromData(api.JSON)
	if err != nil {
		return nil, err
	}
	no := false
	seen := map[*openapi3.Schema]bool{}
	var tighten func(*openapi3.SchemaRef)
	tighten = func(ref *openapi3.SchemaRef) {
		if ref == nil || ref.Value == nil || seen[ref.Value] {
			return
		}
		s := ref.Value
		seen[s] = true
		if len(s.Properties) > 0 {
			s.AdditionalProperties = openapi3.AdditionalProperties{Has: &no}
		}
		for _, p := range s.Properties {
			tighten(p)
		}
		tighten(s.Items)
		for _, p := range s.OneOf {
			tighten(p)
		}
	}
	for _, s := range doc.Components.Schemas {
		tighten(s)
	}
	for _, item := range doc.Paths.Map() {
		for _, op := range item.Operations() {
			for _, r := range op.Responses.Map() {
				for _, m := range r.Value.Content {
					tighten(m.Schema)
				}
			}
		}
	}
	return doc, nil
})

// Document returns the strict form of the OpenAPI document.
func Document(t testing.TB) *openapi3.T {
	t.Helper()
	doc, err := document()
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

// validator is a RoundTripper that checks every response against the OpenAPI document.
type validator struct{ *Server }

func (c validator) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := c.Transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	var body []byte
	if !IsStream(res) { // event streams are validated by their own tests
		body, err = io.ReadAll(res.Body)
	}
	_ = res.Body.Close()
	if err != nil {
		return nil, err
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	c.check(r, res, body)
	return res, nil
}

func IsStream(res *http.Response) bool { return res.Header.Get("Content-Type") == "text/event-stream" }

// asServerSees returns the request as the server parses it from the request line.
func asServerSees(r *http.Request) *http.Request {
	u, err := url.ParseRequestURI(r.URL.RequestURI())
	if err != nil {
		u = r.URL
	}
	return &http.Request{Method: r.Method, URL: u, Header: r.Header, Body: http.NoBody}
}

func (c validator) check(r *http.Request, res *http.Response, body []byte) {
	if res.Header.Get("Cache-Control") != "no-store" || res.Header.Get("X-Content-Type-Options") != "nosniff" {
		c.T.Errorf("%s %s: no-store or nosniff is missing", r.Method, r.URL.Path)
	}
	for _, secret := range []string{CanaryAPIKey} {
		if bytes.Contains(body, []byte(secret)) {
			c.T.Errorf("%s %s: the response contains a secret: %s", r.Method, r.URL.Path, body)
		}
	}
	if res.StatusCode >= 400 && LooksSecret.Match(body) {
		c.T.Errorf("%s %s: the error contains a lock key: %s", r.Method, r.URL.Path, body)
	}
	seen := asServerSees(r)
	rt, frontend, _ := c.Server.Server.Handler().Find(httpserver.NewCall(nil, seen))
	if rt == nil {
		c.checkUnrouted(r, res, body, frontend)
		return
	}
	item := Document(c.T).Paths.Value(rt.Pattern)
	if item == nil || item.GetOperation(rt.Method) == nil {
		c.T.Errorf("%s %s is not in the document", rt.Method, rt.Pattern)
		return
	}
	if err := c.validate(seen, res, body, rt.Pattern, item, item.GetOperation(rt.Method)); err != nil {
		c.T.Errorf("%s %s: invalid response %d %q: %v", r.Method, r.URL.Path, res.StatusCode, body, err)
	}
}

func (c validator) validate(r *http.Request, res *http.Response, body []byte, path string, item *openapi3.PathItem, op *openapi3.Operation) error {
	in := &openapi3filter.ResponseValidationInput{
		RequestValidationInput: &openapi3filter.RequestValidationInput{
			Request: r,
			Route:   &routers.Route{Spec: Document(c.T), Path: path, PathItem: item, Method: r.Method, Operation: op},
		},
		Status: res.StatusCode, Header: res.Header,
		Options: &openapi3filter.Options{IncludeResponseStatus: true, ExcludeResponseBody: strings.HasSuffix(path, ".yaml") || strings.HasPrefix(path, "/console/") || path == "/" || IsStream(res)},
	}
	in.SetBodyBytes(body)
	header := res.Header.Clone()
	header.Del("Date")
	shape := shapeOf(fmt.Sprint(r.Method, path, res.StatusCode, header, string(body)))
	if _, known := approved.Load(shape); known {
		return nil
	}
	err := openapi3filter.ValidateResponse(context.Background(), in)
	if err == nil {
		approved.Store(shape, true)
	}
	return err
}

// approved caches the shapes of responses that passed validation. Compiling the schemas for every
// response would dominate the run time of the tests.
var approved sync.Map

// shapeOf replaces each lock key and nonzero number in text with 1. It avoids regular expressions,
// which are slow under the race detector.
func shapeOf(text string) string {
	shape := make([]byte, 0, len(text))
	for text != "" {
		word := strings.IndexFunc(text, notKeyChar)
		if word < 0 {
			word = len(text)
		}
		if word >= locktable.KeyLen {
			shape, text = append(shape, '1'), text[word:]
			continue
		}
		rest := min(word+1, len(text))
		for _, c := range []byte(text[:rest]) {
			isNumber := c >= '0' && c <= '9'
			goesOn := isNumber && len(shape) > 0 && shape[len(shape)-1] == '1'
			if isNumber && c != '0' {
				c = '1'
			}
			if !goesOn {
				shape = append(shape, c)
			}
		}
		text = text[rest:]
	}
	return string(shape)
}

// checkUnrouted validates the 404 and 405 responses of requests that match no route.
func (c validator) checkUnrouted(r *http.Request, res *http.Response, body []byte, frontend *httpserver.Frontend) {
	if r.Method == http.MethodHead {
		return
	}
	_, contentType := frontend.FormatError(nil, &apierr.Error{})
	want := map[string]string{"text/plain; charset=utf-8": "PlainBadRequest", "application/json": "ClassicBadRequest", "application/problem+json": "BadRequest"}[contentType[0]]
	if strings.HasPrefix(frontend.Routes[0].Pattern, "/terraform/") {
		want = "TerraformRefusal"
	}
	responses := openapi3.NewResponses(openapi3.WithStatus(res.StatusCode, Document(c.T).Components.Responses[want]))
	op := &openapi3.Operation{Responses: responses}
	if err := c.validate(r, res, body, "/", &openapi3.PathItem{}, op); err != nil {
		c.T.Errorf("%s %s: invalid response %d %q: %v", r.Method, r.URL.Path, res.StatusCode, body, err)
	}
}
