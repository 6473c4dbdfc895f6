package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// fakeServer is a minimal lock server for synctest bubbles. It implements the HTTP API for
// exclusive locks only, so that tests can inject faults between it and a client in virtual time.
type fakeServer struct {
	rate  float64       // its clock rate, between 0.99 and 1.01
	grace time.Duration // how long a waiter stays queued without a request

	mu    sync.Mutex // guards the fields below
	token uint64
	locks map[string]*fakeLock
	spent map[string]string // the error code for each lock key that has been used up
	asked map[string]*askJSON
	seen  []string // all requests, as "METHOD path"

	expiries int
}

type fakeLock struct {
	hold  *fakeLease
	queue []*fakeWaiter
}

type fakeLease struct {
	key   string
	token uint64
	ttl   time.Duration
	until time.Time
	since time.Time
	timer *time.Timer
}

type fakeWaiter struct {
	key    string
	ttl    time.Duration
	until  time.Time // end of the wait; zero for none
	lives  time.Time // end of the grace period, which does not apply while a request is parked
	parked int       // number of parked requests
	newest int       // number of the newest request, which supersedes the others
	wake   chan struct{}
}

func newFakeServer() *fakeServer {
	return &fakeServer{
		rate: 1, grace: 15 * time.Second, locks: map[string]*fakeLock{}, spent: map[string]string{},
		asked: map[string]*askJSON{},
	}
}

type fakeResponse struct {
	status int
	body   any
}

func problemResponse(status int, code string) fakeResponse {
	return fakeResponse{status, map[string]any{
		"type": "urn:doubledutch:problem:" + code, "title": "refused", "status": status, "detail": "It is " + code + ".", "code": code,
	}}
}

// serve handles one request. ctx is done when the client disconnects.
func (s *fakeServer) serve(ctx context.Context, method, path, lockKey string, body []byte) fakeResponse {
	s.mu.Lock()
	s.seen = append(s.seen, method+" "+path)
	s.mu.Unlock()
	if path == renewPath {
		return s.renewAll(body)
	}
	rest, ok := strings.CutPrefix(path, "/v1/locks/")
	if !ok {
		return problemResponse(404, "not_found")
	}
	name, verb, _ := strings.Cut(rest, "/")
	name, _ = url.PathUnescape(name)
	var b acquireBody
	if len(body) > 0 {
		if err := json.Unmarshal(body, &b); err != nil {
			return problemResponse(400, "invalid_body")
		}
	}
	if b.TTL == 0 {
		b.TTL = 30
	}
	switch {
	case method == http.MethodPost && verb == "":
		return s.acquire(ctx, name, &b)
	case method == http.MethodPost && verb == "renew":
		return s.renew(name, b.Key)
	case method == http.MethodDelete && verb == "":
		return s.release(name, lockKey)
	}
	return problemResponse(404, "not_found")
}

// expired returns the number of leases that have expired.
func (s *fakeServer) expired() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.expiries
}

// lasting converts a duration on the server's clock to real time.
func (s *fakeServer) lasting(d time.Duration) time.Duration {
	return time.Duration(float64(d) / s.rate)
}

func (s *fakeServer) lockLocked(name string) *fakeLock {
	l := s.locks[name]
	if l == nil {
		l = &fakeLock{}
		s.locks[name] = l
	}
	return l
}

// tickLocked expires the lease and the waiters of l that are due, and grants l if it is free.
func (s *fakeServer) tickLocked(l *fakeLock) {
	now := time.Now()
	if h := l.hold; h != nil && !now.Before(h.until) {
		s.expiries++
		s.endLocked(l, "key_spent")
	}
	l.queue = slices.DeleteFunc(l.queue, func(p *fakeWaiter) bool {
		over := !p.until.IsZero() && !now.Before(p.until)
		gone := p.parked == 0 && !now.Before(p.lives)
		if over || gone {
			p.notify()
		}
		return over || gone
	})
	if l.hold == nil && len(l.queue) > 0 {
		p := l.queue[0]
		l.queue = l.queue[1:]
		s.grantLocked(l, p.key, p.ttl)
		p.notify()
	}
}

func (p *fakeWaiter) notify() {
	close(p.wake)
	p.wake = make(chan struct{})
}

func (s *fakeServer) grantLocked(l *fakeLock, key string, ttl time.Duration) {
	s.token++
	h := &fakeLease{key: key, token: s.token, ttl: ttl, since: time.Now()}
	l.hold = h
	h.until = time.Now().Add(s.lasting(ttl))
	h.timer = time.AfterFunc(s.lasting(ttl), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.tickLocked(l)
	})
}

// endLocked ends the lease on l. Later requests with its key fail with code.
func (s *fakeServer) endLocked(l *fakeLock, code string) {
	l.hold.timer.Stop()
	s.spent[l.hold.key] = code
	l.hold = nil
}

func (s *fakeServer) grantedLocked(h *fakeLease, name string) fakeResponse {
	left := time.Duration(float64(time.Until(h.until)) * s.rate)
	return fakeResponse{200, map[string]any{
		"name": name, "key": h.key, "token": h.token, "ttl": h.ttl.Seconds(), "expires_in": left.Truncate(time.Millisecond).Seconds(),
		"mode": "exclusive", "waited": 0,
	}}
}

func (s *fakeServer) acquire(ctx context.Context, name string, b *acquireBody) fakeResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lockLocked(name)
	s.tickLocked(l)
	wait := b.Wait.duration()
	if b.Wait < 0 {
		wait = -1
	}
	p := l.place(b.Key)
	switch {
	case l.hold != nil && l.hold.key == b.Key:
		return s.grantedLocked(l.hold, name)
	case s.spent[b.Key] != "":
		return problemResponse(409, s.spent[b.Key])
	case p == nil && l.hold == nil && len(l.queue) == 0:
		s.grantLocked(l, b.Key, b.TTL.duration())
		return s.grantedLocked(l.hold, name)
	case wait == 0:
		l.queue = slices.DeleteFunc(l.queue, func(q *fakeWaiter) bool { return q == p })
		return problemResponse(409, "held")
	}
	if p == nil {
		p = &fakeWaiter{key: b.Key, ttl: b.TTL.duration(), wake: make(chan struct{})}
		l.queue = append(l.queue, p)
	}
	p.until = time.Time{}
	if wait > 0 {
		p.until = time.Now().Add(s.lasting(wait))
	}
	return s.park(ctx, name, l, p, b.Poll.duration())
}

func (l *fakeLock) place(key string) *fakeWaiter {
	for _, p := range l.queue {
		if p.key == key {
			return p
		}
	}
	return nil
}

// park waits in the queue, for at most poll unless that is 0. The caller holds s.mu.
func (s *fakeServer) park(ctx context.Context, name string, l *fakeLock, p *fakeWaiter, poll time.Duration) fakeResponse {
	p.newest++
	me := p.newest
	p.notify() // supersede older requests
	p.parked++
	left := func() { p.parked--; p.lives = time.Now().Add(s.grace) }
	var slice <-chan time.Time
	if poll > 0 {
		slice = time.After(poll)
	}
	for {
		wake := p.wake
		var wait <-chan time.Time
		if !p.until.IsZero() {
			wait = time.After(time.Until(p.until))
		}
		s.mu.Unlock()
		sliced, hung := false, false
		select {
		case <-wake:
		case <-wait:
		case <-slice:
			sliced = true
		case <-ctx.Done():
			hung = true
		}
		s.mu.Lock()
		s.tickLocked(l)
		waiting := l.place(p.key) == p
		switch {
		case l.hold != nil && l.hold.key == p.key && (p.newest == me || hung):
			left()
			return s.grantedLocked(l.hold, name)
		case p.newest != me:
			left()
			return problemResponse(409, "cancelled")
		case hung:
			left()
			if waiting && poll == 0 { // only a long-polling client is expected to come back
				l.queue = slices.DeleteFunc(l.queue, func(q *fakeWaiter) bool { return q == p })
			}
			return problemResponse(409, "cancelled")
		case !waiting && s.spent[p.key] != "":
			left()
			return problemResponse(409, s.spent[p.key])
		case !waiting:
			left()
			return problemResponse(409, "held")
		case sliced:
			left()
			return fakeResponse{202, map[string]any{
				"name": name, "key": p.key, "waiting": true, "position": 1 + slices.Index(l.queue, p), "queue_length": len(l.queue),
				"keeps_place_for": s.grace.Seconds(),
			}}
		}
	}
}

// subjectsIn returns the elements of a request to renewPath.
func subjectsIn(body []byte) []subject {
	var request struct{ Renewals []subject }
	_ = json.Unmarshal(body, &request)
	return request.Renewals
}

// renewAll adds "renew" and the lock's name to the requests seen, for each element.
func (s *fakeServer) renewAll(body []byte) fakeResponse {
	var results []any
	for _, element := range subjectsIn(body) {
		s.mu.Lock()
		s.seen = append(s.seen, "renew "+element.Lock)
		s.mu.Unlock()

		result := s.renew(element.Lock, element.Key)
		result.body.(map[string]any)["status"] = result.status
		results = append(results, result.body)
	}
	return fakeResponse{200, map[string]any{"results": results}}
}

func (s *fakeServer) renew(name, key string) fakeResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lockLocked(name)
	s.tickLocked(l)
	h := l.hold
	if h == nil || h.key != key {
		if s.spent[key] == "broken" {
			a := problemResponse(409, "broken")
			a.body.(map[string]any)["by"] = "ops"
			a.body.(map[string]any)["reason"] = "it hangs"
			return a
		}
		return problemResponse(404, "not_held")
	}
	h.until = time.Now().Add(s.lasting(h.ttl))
	h.timer.Reset(s.lasting(h.ttl))
	a := s.grantedLocked(h, name)
	if asked := s.asked[name]; asked != nil {
		a.body.(map[string]any)["asked"] = asked
	}
	return a
}

func (s *fakeServer) release(name, key string) fakeResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lockLocked(name)
	s.tickLocked(l)
	if p := l.place(key); p != nil {
		s.spent[key] = "key_spent"
		l.queue = slices.DeleteFunc(l.queue, func(q *fakeWaiter) bool { return q == p })
		p.notify()
		return fakeResponse{200, map[string]any{"released": true}}
	}
	if l.hold == nil || l.hold.key != key {
		return problemResponse(404, "not_held")
	}
	s.endLocked(l, "key_spent")
	s.tickLocked(l)
	return fakeResponse{200, map[string]any{"released": true}}
}

// breakHold force-releases the lock, as an operator would.
func (s *fakeServer) breakHold(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lockLocked(name)
	if l.hold != nil {
		s.endLocked(l, "broken")
		s.tickLocked(l)
	}
}

// changeTTL renews the lock with a new TTL, as another holder of its lock key would.
func (s *fakeServer) changeTTL(name string, ttl time.Duration) {
	s.mu.Lock()
	h := s.lockLocked(name).hold
	h.ttl = ttl
	s.mu.Unlock()
	s.renew(name, h.key)
}

// askFor makes the next renewals of the lock carry a release request.
func (s *fakeServer) askFor(name string, a *askJSON) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked[name] = a
}

// holder returns the fencing token of the current holder, or 0 if the lock is free.
func (s *fakeServer) holder(name string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lockLocked(name)
	s.tickLocked(l)
	if l.hold == nil {
		return 0
	}
	return l.hold.token
}

func (s *fakeServer) waiters(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lockLocked(name)
	s.tickLocked(l)
	return len(l.queue)
}

// count returns how many of the requests so far start with prefix.
func (s *fakeServer) count(prefix string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, r := range s.seen {
		if strings.HasPrefix(r, prefix) {
			n++
		}
	}
	return n
}

// fakeNetwork carries requests from a client to a fakeServer in the same bubble.
type fakeNetwork struct {
	server *fakeServer
	flight *group     // requests in flight
	mu     sync.Mutex // guards fault
	fault  func(host string, req *http.Request) fault
}

// fault describes what the network does to one request.
type fault struct {
	refused         bool          // the connection is refused
	blackHole       bool          // the request is dropped silently
	response        *fakeResponse // returned without contacting the server
	latency         time.Duration // latency of the request
	responseLatency time.Duration // latency of the response
	// the connection breaks before the response arrives
	lost  bool
	muted bool // the response is dropped silently
	// if not 0, a duplicate of the request arrives this much later
	again time.Duration
	seen  func(a fakeResponse, sent time.Time) // called with the server's response
}

func (n *fakeNetwork) set(f func(host string, req *http.Request) fault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fault = f
}

func (n *fakeNetwork) faultFor(req *http.Request) fault {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.fault == nil {
		return fault{}
	}
	return n.fault(req.URL.Host, req)
}

// RoundTrip implements http.RoundTripper.
func (n *fakeNetwork) RoundTrip(req *http.Request) (*http.Response, error) {
	var body []byte
	if req.Body != nil {
		body, _ = io.ReadAll(req.Body)
		_ = req.Body.Close()
	}
	ctx, f, sent := req.Context(), n.faultFor(req), time.Now()
	switch {
	case f.refused:
		return nil, errRefused
	case f.blackHole:
		<-ctx.Done()
		return nil, ctx.Err()
	case f.response != nil:
		if f.responseLatency > 0 && !sleep(ctx, f.responseLatency) {
			return nil, ctx.Err()
		}
		return f.response.response(), nil
	}
	serve := func(ctx context.Context) fakeResponse {
		return n.server.serve(ctx, req.Method, req.URL.EscapedPath(), req.Header.Get("Lock-Key"), body)
	}
	if f.again > 0 {
		n.flight.spawn(func() { // a duplicate, whose response is discarded
			time.Sleep(f.latency + f.again)
			gone, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
			defer cancel()
			serve(gone)
		})
	}
	// A request in flight arrives even if the client has stopped waiting for it.
	responded := make(chan fakeResponse, 1)
	n.flight.spawn(func() {
		time.Sleep(f.latency)
		responded <- serve(ctx)
	})
	var a fakeResponse
	select {
	case a = <-responded:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if f.seen != nil {
		f.seen(a, sent)
	}
	select {
	case <-time.After(f.responseLatency):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	switch {
	case f.lost:
		return nil, io.ErrUnexpectedEOF
	case f.muted:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return a.response(), nil
}

func (a *fakeResponse) response() *http.Response {
	b, err := json.Marshal(a.body)
	if err != nil {
		panic(err)
	}
	h := http.Header{}
	if a.status == 503 {
		h.Set("Retry-After", "1")
	}
	return &http.Response{
		Status: fmt.Sprint(a.status), StatusCode: a.status, Header: h, Body: io.NopCloser(strings.NewReader(string(b))),
	}
}
