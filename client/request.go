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
// other than a DoubleDutch response. Except for a GET and the question whether a job is due, a
// request is sent again only if the previous attempt certainly had no effect; otherwise the error is
// [ErrUnknown].
func (c *Client) Call(ctx context.Context, req Request) ([]byte, error) {
	ctx, end, err := c.beginOperation(ctx)
	if err != nil {
		return nil, err
	}
	defer end()

	built, err := req.build()
	if err != nil {
		return nil, err
	}
	built.retryTimeout = c.config.retryTimeout
	if req.Persistent && built.method == http.MethodGet {
		built.oncePerEndpoint = false
		c.markEstablished(built, watchTTL)
	}

	res := c.do(ctx, built, checkForRoute(built.method, built.path))
	if res.response == nil {
		res.maybeApplied = res.maybeApplied && !built.isRead()
		return nil, fmt.Errorf("doubledutch: %w", res.asError())
	}
	return res.response.body, nil
}

func (r *Request) build() (*request, error) {
	built := &request{method: r.Method, path: r.Path, key: r.Key, oncePerEndpoint: true}
	if built.method == "" {
		built.method = http.MethodGet
	}

	var err error
	if r.Body != nil {
		if built.body, err = json.Marshal(r.Body); err != nil {
			err = fmt.Errorf("doubledutch: %w", err)
		}
	}
	return built, err
}

// Stream is like [Client.Call] for a GET with a long response, such as a backup. The caller must
// read and close the body. There is no overall time limit, but reading fails if no data arrives
// within the retry timeout, if ctx is done, or if the client is closed.
func (c *Client) Stream(ctx context.Context, req Request) (io.ReadCloser, error) {
	built, err := req.build()
	switch {
	case err != nil:
		return nil, err
	case built.method != http.MethodGet:
		return nil, fmt.Errorf("doubledutch: %w", reject("Stream supports only GET, got %s", built.method))
	}

	ctx, end := c.untilClosing(ctx)
	stream, err := c.openStreamAnywhere(ctx, built)
	if err != nil {
		end()
		return nil, fmt.Errorf("doubledutch: %w", err)
	}
	context.AfterFunc(stream.ctx, end)
	return stream, nil
}

// openStreamAnywhere tries each endpoint in turn until one starts a response.
func (c *Client) openStreamAnywhere(ctx context.Context, req *request) (*streamBody, error) {
	idleTimeout := c.config.retryTimeout
	if idleTimeout < 0 {
		idleTimeout = math.MaxInt64
	}

	var errs endpointErrors
	asked := map[*endpoint]bool{}
	for range c.balancer.size() {
		to, _ := c.balancer.pick(func(e *endpoint) endpointState {
			if asked[e] {
				return busy
			}
			return untried
		})
		asked[to] = true

		stream, err := c.openStream(ctx, req, to, idleTimeout)
		var problem *Problem
		switch {
		case err == nil:
			stream.idleTimeout = idleTimeout
			return stream, nil
		case ctx.Err() != nil:
			return nil, contextError(ctx)
		case errors.As(err, &problem) && classify(problem) != temporary:
			return nil, problem
		}

		c.balancer.noteFailure(to, 0)
		errs = append(errs, err)
	}
	return nil, both(ErrUnavailable, errs)
}

// streamBody is a response body with an idle timeout.
type streamBody struct {
	io.ReadCloser
	from        *endpoint
	idleTimeout time.Duration
	idleTimer   *time.Timer     // cancels the request when it fires
	ctx         context.Context // bounds the lifetime of this value
	cancel      context.CancelCauseFunc
}

// openStream sends req to one endpoint. The response must start within the given time. The caller
// must then set the idle timeout.
func (c *Client) openStream(ctx context.Context, req *request, to *endpoint, within time.Duration) (*streamBody, error) {
	var reauth reauthenticator
	for {
		attempt := c.newAttempt(to)
		stream, err := c.openStreamOnce(ctx, req, attempt, within)
		if !reauth.shouldRetry(c, attempt, err) {
			return stream, c.config.explainCredentials(err)
		}
	}
}

func (c *Client) openStreamOnce(
	ctx context.Context,
	req *request,
	attempt *attempt,
	within time.Duration,
) (*streamBody, error) {
	to := attempt.to
	stream := &streamBody{from: to}
	stream.ctx, stream.cancel = context.WithCancelCause(ctx)
	stream.idleTimer = time.AfterFunc(within, func() { stream.cancel(errTimeout) })

	resp, err := to.conns.Open(stream.ctx, new(req.outgoing(attempt.bearer)))
	if err != nil {
		if ctx.Err() == nil {
			c.replaceConnections(to, attempt.sent)
		}
		err = stream.explain(err)
		stream.cancel(nil)
		return nil, err
	}
	stream.ReadCloser = resp.Body

	success := resp.StatusCode/100 == 2
	if success && isExpectedStream(req, resp.Header) {
		stream.idleTimer.Stop()
		c.contacted.Store(true)
		c.balancer.noteResponse(to)
		return stream, nil
	}

	defer func() { _ = stream.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, transport.MaxResponse))
	if err != nil {
		return nil, stream.explain(err)
	}
	if success {
		return nil, foreignSuccess(to.base, resp.StatusCode, body)
	}
	return nil, newProblem(resp, body)
}

// Read fails if no data arrives within the idle timeout. Time between calls does not count.
func (s *streamBody) Read(p []byte) (int, error) {
	s.idleTimer.Reset(s.idleTimeout)
	defer s.idleTimer.Stop()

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
	return explainNoResponse(s.from.base, err)
}

// Close cancels the request.
func (s *streamBody) Close() error {
	s.idleTimer.Stop()
	s.cancel(nil)
	return s.ReadCloser.Close()
}
