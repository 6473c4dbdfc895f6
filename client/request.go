package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/internal/transport"
)

// Request is an arbitrary request to the HTTP API (see docs/reference/http-api.md), for routes that
// this package has no method for, such as administrative operations.
type Request struct {
	Method string // such as "POST"; empty means GET
	// including any query, such as "/v1/cluster"; escape names with [net/url.PathEscape]
	Path string
	Key  string // sent as the Lock-Key header, unless empty
	Body any    // sent as JSON, unless nil

	// Persistent makes [Client.Call] retry a GET like a [Client.Watch] that has started. Use it for
	// the reads that follow up on an event.
	Persistent bool
}

// Call sends a request and returns the response body. If the server rejects the request, the error
// is a [*Problem].
//
// Call tries each endpoint at most once, within the retry timeout ([WithRetryTimeout]). It moves on
// to the next endpoint if one does not respond, is temporarily unavailable, or returns something
// other than a DoubleDutch response. A request other than GET is sent again only if the previous
// attempt certainly had no effect; otherwise the error is [ErrUnknown].
func (c *Client) Call(ctx context.Context, r Request) ([]byte, error) {
	ctx, end, err := c.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	request, err := r.build()
	if err != nil {
		return nil, err
	}
	request.retryTimeout = c.config.retryTimeout
	if r.Persistent && request.method == http.MethodGet {
		request.once = false
		c.persist(request, watchTTL)
	}
	res := c.do(ctx, request, checkForRoute(request.method, request.path))
	if res.response == nil {
		res.maybeApplied = res.maybeApplied && request.method != http.MethodGet
		return nil, fmt.Errorf("doubledutch: %w", res.asError())
	}
	return res.response.body, nil
}

func (r *Request) build() (*request, error) {
	b := &request{method: r.Method, path: r.Path, once: true}
	if b.method == "" {
		b.method = http.MethodGet
	}
	if r.Key != "" {
		b.header = map[string]string{"Lock-Key": r.Key}
	}
	var err error
	if r.Body != nil {
		if b.body, err = json.Marshal(r.Body); err != nil {
			err = fmt.Errorf("doubledutch: %w", err)
		}
	}
	return b, err
}

// Stream is like [Client.Call] for a GET with a long response, such as a backup. The caller must
// read and close the body. There is no overall time limit, but reading fails if no data arrives
// within the retry timeout, if ctx is done, or if the client is closed.
func (c *Client) Stream(ctx context.Context, r Request) (io.ReadCloser, error) {
	request, err := r.build()
	switch {
	case err != nil:
		return nil, err
	case request.method != http.MethodGet:
		return nil, fmt.Errorf("doubledutch: %w", reject("Stream supports only GET, got %s", request.method))
	}
	ctx, end := c.bound(ctx)
	s, err := c.openAny(ctx, request)
	if err != nil {
		end()
		return nil, fmt.Errorf("doubledutch: %w", err)
	}
	context.AfterFunc(s.ctx, end)
	return s, nil
}

// openAny tries each endpoint in turn until one starts a response.
func (c *Client) openAny(ctx context.Context, r *request) (*streamBody, error) {
	pause := c.config.retryTimeout
	if pause < 0 {
		pause = math.MaxInt64
	}
	var all endpointErrors
	asked := map[*endpoint]bool{}
	for range c.balancer.size() {
		to, _ := c.balancer.pick(func(e *endpoint) endpointState {
			if asked[e] {
				return busy
			}
			return untried
		})
		asked[to] = true
		s, err := c.open(ctx, r, to, pause)
		var p *Problem
		switch {
		case err == nil:
			s.pause = pause
			return s, nil
		case ctx.Err() != nil:
			return nil, contextError(ctx)
		case errors.As(err, &p) && classify(p) != temporary:
			return nil, p
		}
		c.balancer.failed(to, 0)
		all = append(all, err)
	}
	return nil, both(ErrUnavailable, all)
}

// streamBody is a response body with an idle timeout.
type streamBody struct {
	io.ReadCloser
	from  *endpoint
	pause time.Duration   // the idle timeout
	alive *time.Timer     // cancels the request when it fires
	ctx   context.Context // bounds the lifetime of this value
	end   context.CancelCauseFunc
}

// open sends r to one endpoint. The response must start within the given time. The caller must then
// set the idle timeout.
func (c *Client) open(ctx context.Context, r *request, to *endpoint, within time.Duration) (*streamBody, error) {
	var reauth reauthenticator
	for {
		a := c.newAttempt(to)
		if s, err := c.openOnce(ctx, r, a, within); !reauth.shouldRetry(c, a, err) {
			return s, c.config.explainCredentials(err)
		}
	}
}

func (c *Client) openOnce(ctx context.Context, r *request, a *attempt, within time.Duration) (*streamBody, error) {
	to := a.to
	s := &streamBody{from: to}
	s.ctx, s.end = context.WithCancelCause(ctx)
	s.alive = time.AfterFunc(within, func() { s.end(errTimeout) })
	resp, err := to.conns.Open(s.ctx, new(r.outgoing(a.bearer)))
	if err != nil {
		if ctx.Err() == nil {
			c.replaceConnections(to, a.sent)
		}
		err = s.explain(err)
		s.end(nil)
		return nil, err
	}
	s.ReadCloser = resp.Body
	success := resp.StatusCode/100 == 2
	if success && isExpectedStream(r, resp.Header) {
		s.alive.Stop()
		c.contacted.Store(true)
		c.balancer.ok(to)
		return s, nil
	}
	defer func() { _ = s.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, transport.MaxResponse))
	if err != nil {
		return nil, s.explain(err)
	}
	if success {
		return nil, foreignSuccess(to.base, resp.StatusCode, body)
	}
	return nil, newProblem(resp, body)
}

// Read fails if no data arrives within the idle timeout. Time between calls does not count.
func (s *streamBody) Read(p []byte) (int, error) {
	s.alive.Reset(s.pause)
	defer s.alive.Stop()
	n, err := s.ReadCloser.Read(p)
	switch {
	case err == nil, errors.Is(err, io.EOF):
		return n, err
	case context.Cause(s.ctx) != nil:
		return n, both(ErrUnavailable, s.explain(err))
	}
	return n, both(ErrUnavailable, fmt.Errorf("lost the connection to %s: %w", s.from.base, err))
}

// explain describes why the endpoint did not respond.
func (s *streamBody) explain(err error) error {
	if cause := context.Cause(s.ctx); cause != nil {
		err = cause
	}
	return explain(s.from.base, err)
}

// Close cancels the request.
func (s *streamBody) Close() error {
	s.alive.Stop()
	s.end(nil)
	return s.ReadCloser.Close()
}
