package httpserver

import (
	"errors"
	"log/slog"
	"net/http"
	"runtime"
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Config says what a Handler answers, and to whom.
type Config struct {
	Service *service.Service
	// Frontends are the interfaces. The first also tells of paths that are nobody's.
	Frontends []Frontend
	Site      Site
	Metrics   Metrics
	Log       *slog.Logger
	// Trace, if it is not nil, begins the span of a request, and returns it with what ends the span.
	Trace func(r *http.Request, route string) (*http.Request, func(status int))
}

// Handler answers the requests of all interfaces that speak HTTP.
type Handler struct {
	svc      *service.Service
	log      *slog.Logger
	router   *router
	unrouted *routeStats
	guard    *guard
	trace    func(r *http.Request, route string) (*http.Request, func(status int))
}

// New returns a Handler for c.
func New(c Config) *Handler {
	return &Handler{svc: c.Service, log: c.Log, router: newRouter(c.Frontends, &c.Metrics), unrouted: c.Metrics.route("none"), guard: newGuard(c.Site), trace: c.Trace}
}

// ServeHTTP answers one request. Here errors are written, requests counted and panics caught, and nowhere else.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	for name, value := range commonHeader {
		header[name] = value
	}
	c := NewCall(w, r)
	rt, frontend, e := h.Find(c)
	h.serve(c, rt, frontend, e)
}

// ServePlain answers a request, unless it may be answered with a stream. The header has what is in every answer.
func (h *Handler) ServePlain(w http.ResponseWriter, r *http.Request) bool {
	c := NewCall(w, r)
	rt, frontend, e := h.Find(c)
	if rt != nil && rt.Streams {
		c.free()
		return false
	}
	if h.trace == nil {
		_, c.canPark = w.(parker)
	}
	h.serve(c, rt, frontend, e)
	return true
}

// Find returns the route for a call and fills in its parameters, or returns the refusal to answer. The door is the one that tells of errors.
func (h *Handler) Find(c *Call) (*Route, *Frontend, *apierr.Error) { return h.router.find(c) }

// commonHeader is in the header of every answer.
var commonHeader = http.Header{"Cache-Control": noStore, "X-Content-Type-Options": noSniff}

// serve answers the request of c, which is for the given route, or for none because of e.
func (h *Handler) serve(c *Call, rt *Route, frontend *Frontend, e *apierr.Error) {
	start := time.Now()
	defer h.recoverPanic(c, frontend, start)
	status := http.StatusInternalServerError // of a request whose handler panics

	var err error
	if e != nil {
		err = e
	} else {
		c.route = rt
		if h.trace != nil {
			request, end := h.trace(c.R, rt.Pattern)
			c.R = request
			defer func() { end(status) }()
		}
		err = h.run(c)
	}
	if c.parked != nil {
		h.park(c, frontend, start)
		return
	}
	if err != nil {
		if errors.Is(err, apierr.ErrGone) {
			status = 0 // fallback was there for an answer
		}
		h.writeError(c, frontend, err)
	}
	status = c.Status
	h.done(c, start)
	c.free()
}

// run asks the guards, then the handler.
func (h *Handler) run(c *Call) error {
	if len(c.R.TransferEncoding) > 0 {
		// A chunked body may have come with a Content-Length as well, which net/http drops in silence. Whatever follows
		// on such a connection is not trusted to be a request (RFC 9112, section 6.1).
		c.W.Header()["Connection"] = closing
	}
	if err := h.guard.check(c); err != nil {
		return err
	}
	if err := h.authenticate(c); err != nil {
		return err
	}
	return c.route.Handle(c)
}

// done counts the request and, at debug level, logs it. The path stays out of both: it has names and keys in it.
func (h *Handler) done(c *Call, start time.Time) {
	took := time.Since(start)
	stats, pattern := h.unrouted, "none"
	if c.route != nil {
		stats, pattern = c.route.stats, c.route.Pattern
	}
	stats.observe(c.Status, took)
	if h.log.Enabled(c.R.Context(), slog.LevelDebug) {
		h.log.Debug("request", "method", knownMethod(c.R.Method), "route", pattern, "status", c.Status, "took", took.Round(time.Microsecond).String())
	}
}

// knownMethod keeps text of the client's choice out of the log.
func knownMethod(m string) string {
	switch m {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions:
		return m
	}
	return "other"
}

// writeError answers with err as the door says it. If the client is gone or the answer has begun, it cuts the connection or
// resets the stream instead: to return without an answer would be an empty 200.
func (h *Handler) writeError(c *Call, frontend *Frontend, err error) {
	if errors.Is(err, apierr.ErrGone) {
		panic(http.ErrAbortHandler)
	}
	e := apierr.From(err)
	h.logError(c, e)
	if c.Status != 0 {
		// Half an answer is out; cutting the connection is the only way to say that the rest will not come.
		panic(http.ErrAbortHandler)
	}
	c.errorHeaders(e)
	var contentType []string
	c.Buf, contentType = frontend.FormatError(c.Buf[:0], e)
	_ = c.Respond(codeTable[e.Code].status, contentType, c.Buf)
}

func (c *Call) errorHeaders(e *apierr.Error) {
	h := c.W.Header()
	info := codeTable[e.Code]
	if info.retryAfter != "" {
		h["Retry-After"] = []string{info.retryAfter}
	}
	if c.allow != "" {
		h["Allow"] = []string{c.allow}
	}
	switch e.Code {
	case apierr.CodeUnauthorized:
		h["Www-Authenticate"] = bearer
	case CodeTokenMissing:
		h["Www-Authenticate"] = fencing
	}
	c.SkipBody()
	if e.Code == CodeBodyTimeout && c.R.ProtoMajor == 1 {
		h["Connection"] = closing
	}
}

// SkipBody makes ready for an answer before the request's body was read: net/http would wait for the body first.
func (c *Call) SkipBody() {
	if c.R.ContentLength != 0 && !c.bodyRead && c.R.ProtoMajor == 1 {
		c.W.Header()["Connection"] = closing
	}
}

// logError writes down what the operator has to know: mistakes of the server. Refusals are counted, not logged.
func (h *Handler) logError(c *Call, e *apierr.Error) {
	if e.Code != apierr.CodeInternal {
		return
	}
	h.log.Error("request failed with an internal error", "route", c.pattern(), "error", e.Cause)
}

func (c *Call) pattern() string {
	if c.route == nil {
		return "none"
	}
	return c.route.Pattern
}

// recoverPanic turns a panic into an answer of 500. What was passed to panic may contain a key, so only its type and
// the places of the code are logged.
func (h *Handler) recoverPanic(c *Call, frontend *Frontend, start time.Time) {
	p := recover()
	if p == nil {
		return
	}
	if p == http.ErrAbortHandler { // as net/http compares it
		h.done(c, start)
		panic(p)
	}
	h.log.Error("request handler panicked", "route", c.pattern(), "type", PanicType(p), "at", StackFrames())
	began := c.Status != 0
	if !began {
		h.writeError(c, frontend, apierr.Internal(nil))
	}
	h.done(c, start)
	if began {
		panic(http.ErrAbortHandler)
	}
}

// PanicType says what a panic was about without its text, which may contain a key.
func PanicType(p any) string {
	if e, ok := p.(runtime.Error); ok {
		return e.Error() // an index or a nil pointer; made by the runtime
	}
	switch p.(type) {
	case error:
		return "error"
	case string:
		return "string"
	}
	return "other"
}

// StackFrames lists the functions and lines of the stack, without the arguments that a usual trace shows.
func StackFrames() []string {
	pc := make([]uintptr, 32)
	frames := runtime.CallersFrames(pc[:runtime.Callers(3, pc)])
	var out []string
	for {
		f, more := frames.Next()
		out = append(out, f.Function+":"+strconv.Itoa(f.Line))
		if !more {
			return out
		}
	}
}
