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

func (a *response) Header() http.Header { return a.header }

func (a *response) WriteHeader(status int) {
	if a.status == 0 {
		a.status = status
	}
}

func (a *response) Write(b []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	return a.body.Write(b)
}

// execute passes r to the server and returns the response. The server considers it delivered.
func execute(next http.Handler, r *http.Request) *response {
	a := &response{header: http.Header{}}
	defer func() {
		// ErrAbortHandler means that the client has disconnected. Other panics are for net/http.
		if p := recover(); p != nil && p != http.ErrAbortHandler { // compared as net/http does
			panic(p)
		}
	}()
	next.ServeHTTP(a, r)
	return a
}

// send writes the response to w, or aborts the connection if there is none.
func (a *response) send(w http.ResponseWriter) {
	if a == nil || a.status == 0 {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), a.header)
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body.Bytes())
}

// problem writes an error response in the server's format.
func problem(w http.ResponseWriter, status int, code string) {
	body, _ := json.Marshal(map[string]any{
		"type": "about:blank", "title": http.StatusText(status), "status": status, "detail": "The test rejected this request with ddtest.Plan.Refuse.", "code": code,
	})
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(status)
	_, _ = w.Write(body)
}
