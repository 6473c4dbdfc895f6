package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"time"
)

// Request is a request of the HTTP interface, which docs/reference/http-api.md describes. It is for what this package has no method for, such as the orders
// of operators.
type Request struct {
	Method string // such as "POST"; "" is GET
	Path   string // with its query, such as "/v1/cluster"; a name in it has to be escaped by [net/url.PathEscape]
	Key    string // is sent as Lock-Key, unless it is empty
	Body   any    // is sent as JSON, unless it is nil
}

// Call makes a request, and returns the body of the answer. A refusal is a [*Problem].
//
// It asks each endpoint at most once, for as long as [WithPatience] says in all. If an endpoint does not answer or cannot do it now, the
// next one is asked. A request that is no GET goes to the next endpoint only if the one before has certainly done nothing; otherwise the
// error is [ErrUnknown].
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
	request.patience = c.config.patience
	res := c.do(ctx, request, checkForRoute(request.method, request.path))
	if res.answer == nil {
		res.unsure = res.unsure && request.method != http.MethodGet
		return nil, fmt.Errorf("doubledutch: %w", res.fault())
	}
	return res.answer.body, nil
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

// Stream is a Call for a GET whose answer may be long, such as a backup. The caller reads and closes it. It may take any time, but it ends
// when nothing comes for the time of [WithPatience], and with ctx and the client.
func (c *Client) Stream(ctx context.Context, r Request) (io.ReadCloser, error) {
	request, err := r.build()
	switch {
	case err != nil:
		return nil, err
	case request.method != http.MethodGet:
		return nil, fmt.Errorf("doubledutch: %w", reject("only the answer to a GET can be a stream"))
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

// openAny asks one endpoint after the other.
func (c *Client) openAny(ctx context.Context, r *request) (*longAnswer, error) {
	pause := c.config.patience
	if pause < 0 {
		pause = math.MaxInt64
	}
	var all troubles
	asked := map[*endpoint]bool{}
	for range c.pool.size() {
		to, _ := c.pool.pick(func(e *endpoint) standing {
			if asked[e] {
				return busy
			}
			return fresh
		})
		asked[to] = true
		s, err := c.open(ctx, r, to, pause)
		var p *Problem
		switch {
		case err == nil:
			s.pause = pause
			return s, nil
		case ctx.Err() != nil:
			return nil, endOf(ctx)
		case errors.As(err, &p) && p.final():
			return nil, p
		}
		c.pool.failed(to, 0)
		all = append(all, err)
	}
	return nil, both(ErrUnavailable, all)
}

// longAnswer is the body of an answer that has to keep coming.
type longAnswer struct {
	io.ReadCloser
	from  *endpoint
	pause time.Duration   // the longest
	alive *time.Timer     // ends the request
	ctx   context.Context //nolint:containedctx // of the request
	end   context.CancelCauseFunc
}

// open asks an endpoint once. The answer has to begin within the given time; how long it may pause is up to the caller.
func (c *Client) open(ctx context.Context, r *request, to *endpoint, within time.Duration) (*longAnswer, error) {
	s := &longAnswer{from: to}
	s.ctx, s.end = context.WithCancelCause(ctx)
	s.alive = time.AfterFunc(within, func() { s.end(errNoAnswer) })
	resp, err := c.send(s.ctx, r, to)
	if err != nil {
		if ctx.Err() == nil {
			c.dropIdle(to)
		}
		err = c.config.explainWithheld(s.explain(err))
		s.end(nil)
		return nil, err
	}
	s.ReadCloser = resp.Body
	success := resp.StatusCode/100 == 2
	webPage := strings.HasPrefix(r.path, "/v1/") && strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html")
	if success && !webPage {
		s.alive.Stop()
		c.pool.ok(to)
		return s, nil
	}
	defer func() { _ = s.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return nil, s.explain(err)
	}
	if success {
		return nil, foreignSuccess(to.base, resp.StatusCode, body)
	}
	return nil, c.config.explainWithheld(newProblem(resp, body))
}

// Read fails if nothing comes for too long. The reader may take its time between two calls.
func (s *longAnswer) Read(p []byte) (int, error) {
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

// explain says why nothing came.
func (s *longAnswer) explain(err error) error {
	if cause := context.Cause(s.ctx); cause != nil {
		err = cause
	}
	return explain(s.from.base, err)
}

// Close ends the request.
func (s *longAnswer) Close() error {
	s.alive.Stop()
	s.end(nil)
	return s.ReadCloser.Close()
}
