package httpserver

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
)

// Frontend is one interface: what it answers, and how it says that something is wrong.
type Frontend struct {
	Routes []Route
	// FormatError appends the body that tells of a refusal to b, and returns its content type. Status and headers follow from the code.
	FormatError func(b []byte, r *apierr.Error) (body []byte, contentType []string)
	// TrailingNewline: a line end follows on JSON, for people at a prompt.
	TrailingNewline bool
}

// PlainError is a Door's Fail that says one sentence of text.
func PlainError(b []byte, r *apierr.Error) (body []byte, contentType []string) {
	return append(b, r.Detail...), PlainType
}

// Auth says what a route wants to see when an API key is set.
type Auth uint8

const (
	// AuthBearer: the header Authorization: Bearer.
	AuthBearer Auth = iota
	// AuthQuery: that header, or the query parameter auth.
	AuthQuery
	// AuthProxy: the query parameter auth, or, if it is not there, that header: whoever asks may pass on a header of its client's,
	// which is for somebody else.
	AuthProxy
	// AuthBasic: like AuthProxy, or the key as the password of Authorization: Basic, under any user name. A client may have one password for
	// this server and another one, which then counts for that.
	AuthBasic
	// AuthNone: nothing.
	AuthNone
)

// Permission is what a route wants its caller to be allowed. With a pattern that has {name}, it is a right on that name, otherwise on all names.
type Permission = acl.Permission

// CheckedByHandler is for routes whose handlers ask for the rights themselves: by the commands that they give to the desk, or since they tell only of
// what the caller may look at. Whoever is let in at all may come that far.
const CheckedByHandler Permission = "asks"

// Route is one line of a door's table.
type Route struct {
	Method string
	// AltMethod is another method that is answered alike; empty: none. The OpenAPI document cannot have it.
	AltMethod string
	// Pattern is a path. A piece such as {name} stands for any; Call.Params has what was there.
	Pattern string
	Auth    Auth
	// Requires is the right that it takes. Empty: admin, unless Auth is AuthNone.
	Requires Permission
	// AuditAction is what an attempt without the right is called in the audit log. Empty: nobody has to answer for it.
	AuditAction string
	// AnyMethod: every method is answered alike. Method is the one that the OpenAPI document has.
	AnyMethod bool
	// Subtree: the last segment of the pattern stands for all the rest of a path, of whatever form.
	Subtree bool
	// Head: HEAD is answered like GET, without the body.
	Head bool
	// Linkable: pages of other web sites may link here.
	Linkable bool
	// Mutates: its GET takes or releases locks.
	Mutates bool
	// Streams: the answer may be written in pieces.
	Streams bool
	// MissingAuth is what a request without an API key is told; nil: the usual.
	MissingAuth error
	// Handle answers a request. After it has begun to write itself, it returns nil or apierr.ErrGone; any other error is written for it.
	Handle func(c *Call) error

	segments []string
	named    bool // the pattern has {name}, which comes first
	stats    *routeStats
	frontend *Frontend
}

const (
	maxSegments = 6
	maxParams   = 2
)

// segments is a path split at its slashes, each piece decoded. The first piece is what follows the leading slash.
type segments struct {
	at [maxSegments]string
	n  int
}

// split takes the path of u apart as it was sent: only a literal slash separates, and nothing is folded or cleaned. It
// returns false if there are more segments than any route has, or a segment cannot be decoded.
func (g *segments) split(u *url.URL) bool {
	// RawPath is set whenever the sent form differs from the usual encoding of Path, in particular when a slash was
	// sent as %2F. Otherwise each slash in Path was sent as a slash, and Path can be cut as it is.
	path, decode := u.Path, false
	if u.RawPath != "" {
		path, decode = u.RawPath, true
	}
	if path == "" || path[0] != '/' {
		return false
	}
	path = path[1:]
	for more := true; more; {
		if g.n == maxSegments {
			return false
		}
		var piece string
		piece, path, more = strings.Cut(path, "/")
		if decode {
			var err error
			if piece, err = url.PathUnescape(piece); err != nil {
				return false
			}
		}
		g.at[g.n] = piece
		g.n++
	}
	return true
}

// match tells whether the path fits the route's pattern, and fills params with the pieces that stand for {…}.
func (rt *Route) match(g *segments, params *[maxParams]string) bool {
	if g.n != len(rt.segments) {
		return false
	}
	k := 0
	for i, want := range rt.segments {
		if want == "" || want[0] != '{' {
			if g.at[i] != want {
				return false
			}
			continue
		}
		params[k] = g.at[i]
		k++
	}
	return true
}

func (rt *Route) accepts(method string) bool {
	return rt.AnyMethod || method == rt.Method || method == rt.AltMethod || rt.Head && method == http.MethodHead
}

// mutates tells whether a request with this method may change something.
func (rt *Route) mutates(method string) bool {
	return rt.Mutates || method != http.MethodGet && method != http.MethodHead
}

// Name is that of the route for metrics.
func (rt *Route) Name() string {
	if rt.AnyMethod {
		return "any " + rt.Pattern
	}
	return rt.Method + " " + rt.Pattern
}

// containsPath tells whether the route takes everything below a path to which that of u belongs.
func (rt *Route) containsPath(u *url.URL) bool {
	path := u.RawPath
	if path == "" {
		path = u.Path
	}
	return strings.HasPrefix(path, rt.Pattern[:strings.LastIndexByte(rt.Pattern, '/')+1])
}

// router finds routes by their first segment.
type router struct {
	byFirst  map[string][]*Route
	below    []*Route
	fallback *Frontend // tells of paths that are nobody's
}

func newRouter(frontends []Frontend, m *Metrics) *router {
	r := &router{byFirst: make(map[string][]*Route), fallback: &frontends[0]}
	for i := range frontends {
		for _, rt := range frontends[i].Routes {
			rt.frontend, rt.stats = &frontends[i], m.route(rt.Name())
			r.add(&rt)
		}
	}
	return r
}

func (r *router) add(rt *Route) {
	if rt.Subtree {
		r.below = append(r.below, rt)
		return
	}
	rt.segments = strings.Split(rt.Pattern[1:], "/")
	rt.named = strings.Contains(rt.Pattern, "{name}")
	first := rt.segments[0]
	r.byFirst[first] = append(r.byFirst[first], rt)
}

func (r *router) find(c *Call) (*Route, *Frontend, *apierr.Error) {
	for _, rt := range r.below {
		if rt.containsPath(c.R.URL) && rt.accepts(c.R.Method) {
			return rt, rt.frontend, nil
		}
	}
	var g segments
	if !g.split(c.R.URL) {
		return nil, r.frontendOf(g.at[0]), r.notFound(g.at[0])
	}
	for _, rt := range r.byFirst[g.at[0]] {
		if rt.accepts(c.R.Method) && rt.match(&g, &c.Params) {
			return rt, rt.frontend, nil
		}
	}
	allow := r.allowed(&g, &c.Params)
	if allow == nil {
		return nil, r.frontendOf(g.at[0]), r.notFound(g.at[0])
	}
	c.allow = strings.Join(allow, ", ")
	return nil, r.frontendOf(g.at[0]), apierr.New(CodeMethodNotAllowed, "This path supports only "+c.allow+".")
}

var (
	errNotFound      = apierr.New(CodeNotFound, "No route matches this path. See /openapi.json for all routes.")
	errNotFoundSlash = apierr.New(CodeNotFound, "No route matches this path. If a name contains a slash, encode it as %2F.")
)

// notFound is the answer for a path that no route matches, by its first segment.
func (r *router) notFound(first string) *apierr.Error {
	if slices.ContainsFunc(r.byFirst[first], func(rt *Route) bool { return rt.named }) {
		return errNotFoundSlash
	}
	return errNotFound
}

// allowed lists the methods that the path takes.
func (r *router) allowed(g *segments, params *[maxParams]string) (methods []string) {
	for _, rt := range r.byFirst[g.at[0]] {
		if !rt.match(g, params) {
			continue
		}
		methods = append(methods, rt.Method)
		if rt.AltMethod != "" {
			methods = append(methods, rt.AltMethod)
		}
		if rt.Head {
			methods = append(methods, http.MethodHead)
		}
	}
	return methods
}

func (r *router) frontendOf(first string) *Frontend {
	if routes := r.byFirst[first]; len(routes) > 0 {
		return routes[0].frontend
	}
	return r.fallback
}
