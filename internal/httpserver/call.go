package httpserver

import (
	"bytes"
	"net/http"
	"strconv"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Call is one request on its way through a handler, and the desk's Client for it. It belongs to the handler's goroutine and is reused afterwards.
type Call struct {
	W http.ResponseWriter
	R *http.Request
	// Params are the pieces of the path that stand for the {…} of the route's pattern, decoded.
	Params [maxParams]string
	// Status is what was answered; 0 as long as nothing was.
	Status int
	// Buf is scratch for the body of the answer.
	Buf []byte

	route  *Route
	caller auth.Caller
	// allow lists the methods of a path that does not take this one.
	allow string
	// bodyRead says that the body was read, or tried to be.
	bodyRead bool
	canPark  bool
	parked   *service.Parked // see Park
	resume   func() error
}

var calls = sync.Pool{New: func() any { return &Call{Buf: make([]byte, 0, 1024)} }}

// Buffers that grew beyond this are left to the collector.
const maxKeptBuffer = 16 << 10

// NewCall returns a call for a request that w answers.
func NewCall(w http.ResponseWriter, r *http.Request) *Call {
	c, _ := calls.Get().(*Call)
	c.W, c.R = w, r
	return c
}

func (c *Call) free() {
	if cap(c.Buf) > maxKeptBuffer {
		return
	}
	*c = Call{Buf: c.Buf[:0]}
	calls.Put(c)
}

// Content types. Header values are shared between all answers, which only read them.
var (
	PlainType = []string{"text/plain; charset=utf-8"}
	JSONType  = []string{"application/json"}
)

var (
	noStore = []string{"no-store"}
	noSniff = []string{"nosniff"}
	bearer  = []string{`Bearer realm="doubledutch"`}
	fencing = []string{`Lock-Token realm="doubledutch"`}
	closing = []string{"close"}
)

// lengths holds Content-Length values of short bodies.
var lengths = func() (l [512][]string) {
	for i := range l {
		l[i] = []string{strconv.Itoa(i)}
	}
	return l
}()

// Answer writes a whole answer. The error says that the client cannot have got it; only acquires look at it.
func (c *Call) Respond(status int, contentType []string, body []byte) error {
	c.Status = status
	if c.route != nil && c.route.frontend.TrailingNewline && bytes.HasSuffix(body, []byte("}")) {
		body = append(body, '\n')
	}
	if w, ok := c.W.(interface {
		Answer(status int, contentType string, body []byte)
	}); ok { // of a plain request, whose method is never HEAD
		w.Answer(status, contentType[0], body)
		return nil
	}
	h := c.W.Header()
	h["Content-Type"] = contentType
	if n := len(body); n < len(lengths) {
		h["Content-Length"] = lengths[n]
	} else {
		h["Content-Length"] = []string{strconv.Itoa(n)}
	}
	c.W.WriteHeader(status)
	if c.R.Method == http.MethodHead {
		return nil
	}
	_, err := c.W.Write(body)
	return err
}

// Text answers 200 and exactly s.
func (c *Call) Text(s string) error {
	c.Buf = append(c.Buf[:0], s...)
	return c.Respond(http.StatusOK, PlainType, c.Buf)
}

// JSON answers with what was built in c.Buf.
func (c *Call) JSON(status int) error { return c.Respond(status, JSONType, c.Buf) }
