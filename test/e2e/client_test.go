//go:build linux

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// newClient returns an HTTP client with its own connection pool and no timeout.
func newClient() *http.Client {
	return &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000, DisableCompression: true}}
}

// A reply is a response or a transport error. received is when the body was fully read.
type reply struct {
	status         int
	header         http.Header
	body           string
	err            error
	sent, received time.Time
}

// ok reports whether the request succeeded.
func (r reply) ok() bool { return r.err == nil && r.status == http.StatusOK }

// isGetLockError reports whether the response has the body and the header of an error of /getLock.
func (r reply) isGetLockError() bool {
	return r.body == "false" && strings.HasSuffix(r.header.Get("Lock-Error"), `."`)
}

func (r reply) String() string {
	if r.err != nil {
		return r.err.Error()
	}
	return fmt.Sprintf("%d %s", r.status, r.body)
}

// do sends a request without failing the test, and records the response for the leak check.
func (s *server) do(ctx context.Context, method, path, body string, header ...string) reply {
	req, err := http.NewRequestWithContext(ctx, method, s.base+path, strings.NewReader(body))
	if err != nil {
		return reply{err: err}
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if s.options.apiKey != "" {
		req.Header.Set("Authorization", "Bearer "+s.options.apiKey)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	r := reply{sent: time.Now()}
	resp, err := s.client.Do(req)
	if err != nil {
		r.err = err
		return r
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	r.received, r.status, r.header, r.body, r.err = time.Now(), resp.StatusCode, resp.Header, string(b), err
	s.record(method+" "+path, r)
	return r
}

// record passes error responses and metrics to the leak detector.
func (s *server) record(request string, r reply) {
	where := s.t.Name() + ": " + request[:min(len(request), 40)]
	switch {
	case r.status == http.StatusConflict:
		detector.add(fromConflict, where, []byte(r.body))
	case r.status >= http.StatusBadRequest:
		detector.add(fromError, where, []byte(r.body))
	case strings.HasPrefix(request, "GET /metrics"):
		detector.add(fromMetrics, where, []byte(r.body))
	}
}

func (s *server) get(path string, header ...string) reply {
	return s.do(context.Background(), http.MethodGet, path, "", header...)
}

func (s *server) post(path string, body any) reply {
	return s.do(context.Background(), http.MethodPost, path, encode(body))
}

func encode(body any) string {
	b, err := json.Marshal(body)
	if err != nil {
		panic(err) // a bug in the test
	}
	return string(b)
}

// decode parses a successful response, and fails the test on any other.
func decode[T any](t *testing.T, r reply) T {
	t.Helper()
	var v T
	if !r.ok() {
		t.Fatalf("got %v, want 200", r)
	}
	if err := json.Unmarshal([]byte(r.body), &v); err != nil {
		t.Fatalf("%v: %s", err, r.body)
	}
	return v
}

// request is the body of an acquire. Owner and Metadata carry canaries for the leak check.
type request struct {
	Key      string  `json:"key,omitempty"`
	TTL      float64 `json:"ttl,omitempty"`
	Wait     float64 `json:"wait,omitempty"`
	Session  string  `json:"session,omitempty"`
	Owner    string  `json:"owner,omitempty"`
	Metadata string  `json:"metadata,omitempty"`
}

// grant is the response to a successful acquire.
type grant struct {
	Name      string
	Key       string
	Token     uint64
	TTL       float64
	ExpiresIn float64 `json:"expires_in"`
	Waited    float64
}

// token returns the fencing token, or 0 if r is not a grant.
func (r reply) token() uint64 {
	var g grant
	if !r.ok() || json.Unmarshal([]byte(r.body), &g) != nil {
		return 0
	}
	return g.Token
}

// lockView is the response of GET /v1/locks/{name}.
type lockView struct {
	Held        bool
	Holders     []holderView
	QueueLength int `json:"queue_length"`
	Queue       []struct {
		Owner    string
		Position int
	}
}

type holderView struct {
	Owner, Metadata string
	Token           uint64
	TTL             float64
	ExpiresIn       float64 `json:"expires_in"`
}

// holdsView is the response of GET /v1/holds.
type holdsView struct {
	Held      bool
	TTL       float64
	ExpiresIn float64 `json:"expires_in"`
	Locks     []struct {
		Name     string
		Held     bool
		Token    uint64
		Position int
	}
}

// problem is the body of an error response.
type problem struct {
	Code        string
	Detail      string
	QueueLength int `json:"queue_length"`
}

// problemOf parses an error response, which must have the given status.
func problemOf(t *testing.T, r reply, status int) problem {
	t.Helper()
	var p problem
	if r.err != nil || r.status != status {
		t.Fatalf("got %v, want status %d", r, status)
	}
	if err := json.Unmarshal([]byte(r.body), &p); err != nil {
		t.Fatalf("%v: %s", err, r.body)
	}
	return p
}

func lockPath(name string) string { return "/v1/locks/" + url.PathEscape(name) }

// tryAcquire sends an acquire and returns the reply.
func (s *server) tryAcquire(ctx context.Context, name string, q request) reply {
	if q.Owner == "" {
		q.Owner = canaryOwner
	}
	q.Metadata += canaryMetadata
	r := s.do(ctx, http.MethodPost, lockPath(name), encode(q))
	var g grant
	if r.ok() && q.Key == "" && json.Unmarshal([]byte(r.body), &g) == nil {
		detector.secret(g.Key)
	}
	return r
}

// acquire acquires a lock, and fails the test if it cannot.
func (s *server) acquire(name string, q request) grant {
	s.t.Helper()
	return decode[grant](s.t, s.tryAcquire(context.Background(), name, q))
}

// tryRelease releases a lease or cancels a wait, and returns the reply.
func (s *server) tryRelease(name, key string) reply {
	return s.do(context.Background(), http.MethodDelete, lockPath(name), "", "Lock-Key", key)
}

func (s *server) release(name, key string) {
	s.t.Helper()
	if r := s.tryRelease(name, key); !r.ok() {
		s.t.Fatalf("release %s: %v", name, r)
	}
}

func (s *server) show(name string) lockView {
	s.t.Helper()
	return decode[lockView](s.t, s.get(lockPath(name)))
}

// holds looks up a lock key. The status is 404 if it neither holds nor waits for a lock.
func (s *server) holds(key string) reply { return s.get("/v1/holds", "Lock-Key", key) }

// awaitQueue waits until the lock has n waiters.
func (s *server) awaitQueue(name string, n int, within time.Duration) {
	s.t.Helper()
	harness.EventuallyWithin(s.t, within, fmt.Sprintf("the queue has %d waiters", n), func() bool { return s.show(name).QueueLength == n })
}

// textGet sends a text API request and returns the body.
func (s *server) textGet(path string) string {
	s.t.Helper()
	r := s.get(path)
	if !r.ok() {
		s.t.Fatalf("%s: %v", path, r)
	}
	if len(r.body) == harness.KeyLength {
		detector.secret(r.body)
	}
	return r.body
}

// metric returns the value of a series from /metrics.
func (s *server) metric(name string) float64 {
	s.t.Helper()
	for line := range strings.Lines(s.get("/metrics").body) {
		var v float64
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			if _, err := fmt.Sscan(rest, &v); err != nil {
				s.t.Fatal(err)
			}
			return v
		}
	}
	s.t.Fatalf("/metrics has no %s", name)
	return 0
}
