package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Client talks to the servers of one cluster. It is safe for use by many goroutines, and meant to be made once and kept.
type Client struct {
	config config
	http   *http.Client
	clock  *clock
	pool   *pool
	log    *slog.Logger

	// ctx ends with Close; all that runs in the background runs under it.
	ctx context.Context //nolint:containedctx // the client's own life
	end context.CancelCauseFunc
	// ending ends when Close begins: from then on the client only gives back holds.
	ending context.Context //nolint:containedctx // the life of operations
	stop   context.CancelCauseFunc

	// operations counts the calls of the program, returning the releases in the background, running all attempts and renewals.
	operations, returning, running *group

	traced  bool          // the client's own transport is in use, which tells when a request can have left
	meeting sync.Once     // begins to ask the endpoints for their clusters
	met     chan struct{} // closed when the endpoints have answered, or their time is over

	idle func() // closes idle connections, if they are ours

	mu      sync.Mutex // guards what follows
	closed  bool
	leases  map[*keeper]struct{} // that the program relies on
	watched bool                 // watch runs
	newest  uint64               // the last number of an operation
	// underWay ends the contexts of operations, by their numbers.
	underWay map[uint64]context.CancelCauseFunc
}

// New makes a client for the cluster with the given endpoints (such as "http://10.0.0.1:7333"; more than one of the same
// cluster, so that one that fails can be replaced by the next). It sends nothing yet.
//
// The environment adds what the program leaves out:
//
//   - DOUBLEDUTCH_SERVER has the endpoints, with commas between them. Without it, http://127.0.0.1:7333 is used.
//   - DOUBLEDUTCH_API_KEY has the API key, or DOUBLEDUTCH_API_KEY_FILE the name of a file with it. See [WithAPIKey].
//   - DOUBLEDUTCH_CA_CERT is the name of a file with the certificates to trust, for https endpoints without [WithTLSConfig] or
//     [WithHTTPClient].
//
// If DOUBLEDUTCH_SERVER is set, the key and the certificates are only for the servers that it names.
func New(endpoints []string, options ...Option) (*Client, error) {
	cfg := config{
		try: DefaultTryTimeout, patience: DefaultPatience, margin: -1, owner: defaultOwner(),
		logger: slog.New(slog.DiscardHandler), asleep: asleep,
	}
	for _, o := range options {
		if err := o(&cfg); err != nil {
			return nil, err
		}
	}
	if cfg.http != nil && cfg.tls != nil {
		return nil, errors.New("doubledutch: WithTLSConfig does not go with WithHTTPClient")
	}
	servers, err := readServers(endpoints)
	if err != nil {
		return nil, err
	}
	if err := cfg.readEnvironment(endpoints, servers); err != nil {
		return nil, err
	}
	c := &Client{
		config: cfg, clock: newClock(cfg.asleep), log: cfg.logger, leases: map[*keeper]struct{}{},
		operations: newGroup(), returning: newGroup(), running: newGroup(),
		met: make(chan struct{}), underWay: map[uint64]context.CancelCauseFunc{},
	}
	c.pool = newPool(servers, c.clock)
	c.http, c.idle = httpClient(&cfg)
	if c.traced = cfg.http == nil; c.traced {
		c.idle = c.pool.connect(c.idle)
	}
	c.ctx, c.end = context.WithCancelCause(context.Background())
	c.ending, c.stop = context.WithCancelCause(c.ctx)
	return c, nil
}

// httpClient returns the client to use, and what closes its idle connections.
func httpClient(cfg *config) (*http.Client, func()) {
	h, idle := &http.Client{}, func() {}
	if cfg.http != nil {
		copied := *cfg.http
		h = &copied
	} else {
		t := transport(cfg.tls)
		h.Transport, idle = t, t.CloseIdleConnections
	}
	h.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return h, idle
}

func transport(cfg *tls.Config) *http.Transport {
	t := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           (&net.Dialer{Timeout: DefaultPatience, KeepAlive: DefaultTryTimeout}).DialContext,
		TLSClientConfig:       cfg,
		TLSHandshakeTimeout:   10 * time.Second,
		ForceAttemptHTTP2:     true,
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       45 * time.Second, // the server closes after 60
		ExpectContinueTimeout: time.Second,
		// A cancelled request does not close the connection of HTTP/2; a dead one must be noticed otherwise.
		HTTP2: &http.HTTP2Config{SendPingTimeout: DefaultTryTimeout, PingTimeout: DefaultTryTimeout},
	}
	return t
}

// dropIdle closes the idle connections to an endpoint after a timeout or a broken connection. A
// load balancer that has dropped one pooled connection has usually dropped them all, and finding
// that out one retry at a time could outlast a lease. For net/http this affects all endpoints.
func (c *Client) dropIdle(e *endpoint) {
	e.lines.dropIdle()
	c.http.CloseIdleConnections()
}

func defaultOwner() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return fmt.Sprintf("%.100s@%.100s#%d", filepath.Base(os.Args[0]), host, os.Getpid())
}

// Close ends all renewals, and the contexts of all leases and sessions, with the cause [ErrClosed]. It releases no lock, since the work
// that a lock protects may still go on: the server keeps the lock until its ttl has passed. Unlock before Close what is to be free sooner.
// Close returns when no goroutine of the client is left. Releases that are under way get a second.
func (c *Client) Close() error {
	c.mu.Lock()
	first := !c.closed
	c.closed = true
	var held []*keeper
	for k := range c.leases {
		held = append(held, k)
	}
	c.mu.Unlock()
	if first {
		for _, k := range held {
			k.finish(ErrClosed)
		}
		c.stop(ErrClosed)
		c.endOperations()
	}
	enough := time.AfterFunc(lastWord, func() { c.end(ErrClosed) })
	c.operations.wait()
	c.returning.wait()
	enough.Stop()
	c.end(ErrClosed)
	c.running.wait()
	c.idle()
	return nil
}

// begin starts an operation of a caller: its context ends with ctx, and with the client. end must be called when it is over.
func (c *Client) begin(ctx context.Context) (_ context.Context, end func(), _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, nil, ErrClosed
	}
	c.operations.add()
	ctx, cancel := context.WithCancelCause(ctx)
	c.newest++
	number := c.newest
	c.underWay[number] = cancel // costs less than a context.AfterFunc
	return ctx, func() {
		c.mu.Lock()
		delete(c.underWay, number)
		c.mu.Unlock()
		cancel(nil)
		c.operations.done()
	}, nil
}

// endOperations ends the contexts of begin. No further one is added.
func (c *Client) endOperations() {
	c.mu.Lock()
	all := slices.Collect(maps.Values(c.underWay))
	c.mu.Unlock()
	for _, cancel := range all {
		cancel(ErrClosed)
	}
}

// hold registers k, unless the client is closed.
func (c *Client) hold(k *keeper) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.leases[k] = struct{}{}
	if !c.watched {
		c.watched = true
		before := c.config.asleep()
		c.running.goes(func() { c.watch(before) })
	}
	return true
}

// letGo removes k.
func (c *Client) letGo(k *keeper) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.leases, k)
}

// How often a client that holds something looks whether the machine has been suspended.
const watchPause = time.Second

// watch wakes the leases after the machine was suspended, since their timers have stood still. It ends soon after the last lease, and with
// the client. before is what asleep returned when the watch began.
func (c *Client) watch(before time.Duration) {
	tick := time.NewTicker(watchPause)
	defer tick.Stop()
	for {
		select {
		case <-c.ending.Done():
			return
		case <-tick.C:
		}
		if c.holdsNothing() {
			return
		}
		now := c.config.asleep()
		if now > before+watchPause/100 {
			c.wake()
		}
		before = now
	}
}

// holdsNothing reports whether there is no lease, so that the watch ends.
func (c *Client) holdsNothing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watched = len(c.leases) > 0
	return !c.watched
}

func (c *Client) wake() {
	c.mu.Lock()
	var held []*keeper
	for k := range c.leases {
		held = append(held, k)
	}
	c.mu.Unlock()
	for _, k := range held {
		k.wake()
	}
}

// lastWord is how long a program that is about to end may have to wait for a server.
const lastWord = time.Second

// heard waits until done is closed or ctx ends, but at least for the time of a last word: in a deferred call, ctx has often ended already,
// and the program may end after it.
func heard(ctx context.Context, done <-chan struct{}) bool { return heardIn(ctx, done, lastWord) }

// heardIn is heard with what is left of the time of a last word.
func heardIn(ctx context.Context, done <-chan struct{}, left time.Duration) bool {
	least := time.NewTimer(left)
	defer least.Stop()
	select {
	case <-done:
		return true
	case <-ctx.Done():
	}
	select {
	case <-done:
		return true
	case <-least.C:
		return false
	}
}

// giveBackFor is how long the client tries in the background to release a hold that nobody needs.
const giveBackFor = 5 * time.Second

// later calls f in the background, with a context that ends after giveBackFor. Close waits for f. If the client is closed, later returns
// false.
func (c *Client) later(f func(ctx context.Context)) bool {
	if c.ctx.Err() != nil {
		return false
	}
	c.returning.goes(func() {
		ctx, cancel := context.WithTimeoutCause(c.ctx, giveBackFor, errNoAnswer)
		defer cancel()
		f(ctx)
	})
	return true
}
