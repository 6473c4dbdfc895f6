package ddtest

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"strconv"
)

// response is a buffered response of the server, which a fault may delay or drop.
type response struct {
	header http.Header
	status int // 0 if the server sent nothing
	body   bytes.Buffer
}

var _ http.ResponseWriter = (*response)(nil)

func (r *response) Header() http.Header { return r.header }

func (r *response) WriteHeader(status int) {
	if r.status == 0 {
		r.status = status
	}
}

func (r *response) Write(b []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	return r.body.Write(b)
}

// execute passes r to the server and returns the response. The server considers it delivered.
func execute(next http.Handler, r *http.Request) *response {
	resp := &response{header: http.Header{}}
	defer func() {
		// ErrAbortHandler means that the client has disconnected. Other panics are for net/http.
		if recovered := recover(); recovered != nil && recovered != http.ErrAbortHandler { // compared as net/http does
			panic(recovered)
		}
	}()

	next.ServeHTTP(resp, r)
	return resp
}

// send writes the response to w, or aborts the connection if there is none.
func (r *response) send(w http.ResponseWriter) {
	if r == nil || r.status == 0 {
		panic(http.ErrAbortHandler)
	}

	maps.Copy(w.Header(), r.header)
	w.WriteHeader(r.status)
	_, _ = w.Write(r.body.Bytes())
}

// writeProblem writes an error response in the server's format.
func writeProblem(w http.ResponseWriter, status int, code string) {
	body, _ := json.Marshal(map[string]any{
		"type":   "about:blank",
		"title":  http.StatusText(status),
		"status": status,
		"detail": "The test rejected this request with ddtest.Plan.Refuse.",
		"code":   code,
	})

	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}

	w.WriteHeader(status)
	_, _ = w.Write(body)
}
