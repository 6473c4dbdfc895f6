package client

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// Option is a setting of a client.
type Option func(*config) error

type config struct {
	http        *http.Client
	tls         *tls.Config
	apiKey      string
	apiKeyGiven bool
	apiKeyFile  *keyFile // if not nil, it counts instead of apiKey
	owner       string
	try         time.Duration
	patience    time.Duration
	retryTries  bool          // the application set the retry timeout, so it applies to Try methods too
	margin      time.Duration // negative: the default
	logger      *slog.Logger
	asleep      func() time.Duration

	// Why the API key and the CA certificates of the environment are not in use; empty if they are,
	// or if the environment has none.
	keyWithheld, caWithheld string
}

const (
	// DefaultTTL is how long a lease lasts without renewal, unless [TTL] says otherwise, or the server's maximum is less.
	DefaultTTL = 30 * time.Second
	// DefaultTryTimeout is how long one endpoint is given to answer before another one is asked; see [WithTryTimeout].
	DefaultTryTimeout = 3 * time.Second
	// DefaultPatience is how long a client keeps trying without any useful answer; see [WithPatience].
	DefaultPatience = 15 * time.Second
)

// WithHTTPClient makes all requests go through h. (Without it, each request that waits for a lock has a connection of its own on http
// endpoints, and shares one with others on https endpoints, by HTTP/2.) Its Timeout must be 0, since requests that wait for a lock take long; time-outs are
// the client's own. Redirects are never followed. Close does not close its idle connections.
func WithHTTPClient(h *http.Client) Option {
	return func(c *config) error {
		if h == nil || h.Timeout != 0 {
			return errors.New("doubledutch: WithHTTPClient wants a client without Timeout")
		}
		c.http = h
		return nil
	}
}

// WithTLSConfig is for https endpoints: which authorities to trust, and a certificate of one's own. It cannot be used with WithHTTPClient.
func WithTLSConfig(t *tls.Config) Option {
	return func(c *config) error {
		c.tls = t.Clone()
		return nil
	}
}

// WithAPIKey sends the key of the server with every request; an empty one sends none, whatever the environment says.
func WithAPIKey(key string) Option {
	return func(c *config) error {
		key, err := values.APIKey(key)
		if err != nil {
			return fmt.Errorf("doubledutch: %w", err)
		}
		c.apiKey, c.apiKeyGiven, c.apiKeyFile = key, true, nil
		return nil
	}
}

// WithAPIKeyFile sends the key in a file. The client reads the file again when its copy is more than a second old, so that the key can be
// replaced while the program runs, as Kubernetes does.
func WithAPIKeyFile(path string) Option {
	return func(c *config) (err error) {
		if c.apiKeyFile, err = openKeyFile(path); err != nil {
			return fmt.Errorf("doubledutch: %w", err)
		}
		c.apiKeyGiven = true
		return nil
	}
}

// WithOwner says who the client is, for others to see; at most 256 bytes. The default is program@host, with the process id.
func WithOwner(owner string) Option {
	return func(c *config) error {
		c.owner = owner
		return nil
	}
}

// WithTryTimeout sets how long an endpoint may take for an answer before another one is asked as well, and the first one is avoided
// for a while. (Renewals are more impatient the closer the deadline.) It should be longer than the cluster takes to elect a leader.
func WithTryTimeout(d time.Duration) Option {
	return func(c *config) error {
		if d <= 0 {
			return errors.New("doubledutch: WithTryTimeout wants more than 0")
		}
		c.try = d
		return nil
	}
}

// WithRetryTimeout sets how long an operation retries without getting a response before it fails
// with [ErrUnavailable] or [ErrUnknown]. A shorter [Wait] takes precedence. Time spent in a lock's
// queue does not count as long as a server confirms the queue position. A negative duration retries
// until the context ends. The default is [DefaultPatience].
//
// [Client.TryLock] and the other Try methods retry an unreachable server only if this option is set.
func WithRetryTimeout(d time.Duration) Option {
	return func(c *config) error {
		c.patience, c.retryTries = d, true
		return nil
	}
}

// WithPatience is the original name of [WithRetryTimeout].
func WithPatience(d time.Duration) Option { return WithRetryTimeout(d) }

// WithMargin sets how long before the server can end a lease the client counts it as lost, in addition to the 1 % for clocks that run at
// different rates. It is the time that your program needs to stop when a lease's context ends. The default is a twentieth of the ttl, at
// most half a second.
func WithMargin(d time.Duration) Option {
	return func(c *config) error {
		if d < 0 {
			return errors.New("doubledutch: WithMargin wants 0 or more")
		}
		c.margin = d
		return nil
	}
}

// WithLogger logs lost leases (warn), and failovers between endpoints (debug). Keys are never logged. The default is no log.
func WithLogger(l *slog.Logger) Option {
	return func(c *config) error {
		if l == nil {
			return errors.New("doubledutch: WithLogger wants a logger")
		}
		c.logger = l
		return nil
	}
}

// LockOption is a setting of one acquire.
type LockOption interface{ applyLock(*lockOptions) }

// SessionOption is a setting of a session.
type SessionOption interface{ applySession(*sessionOptions) }

// CommonOption is a setting of everything that has a lifetime and an owner.
type CommonOption interface {
	LockOption
	SessionOption
	TaskOption
}

// WaitOption is a setting of everything that can wait.
type WaitOption interface {
	LockOption
	TaskOption
}

// sessionOptions are what everything with a lifetime has.
type sessionOptions struct {
	ttl             time.Duration
	owner, metadata string
	key             string // id of the session, or key of the hold
	within          string // id of the session that it is for, if another program keeps that
	answer          *json.RawMessage
}

type commonOption func(*sessionOptions)

func (f commonOption) applySession(o *sessionOptions) { f(o) }
func (f commonOption) applyLock(o *lockOptions)       { f(&o.sessionOptions) }
func (f commonOption) applyTask(o *taskOptions)       { f(&o.sessionOptions) }

type claimOption func(*sessionOptions)

func (f claimOption) applyLock(o *lockOptions) { f(&o.sessionOptions) }
func (f claimOption) applyTask(o *taskOptions) { f(&o.sessionOptions) }

// InSessionOf acquires the lock or task for a session that another program has opened, by its id. It is lost with the session.
func InSessionOf(id string) WaitOption {
	return claimOption(func(o *sessionOptions) { o.within = id })
}

// Answer stores the server's last answer, in JSON as docs/reference/http-api.md describes it, for what this package does not return. The key is in it. The
// answer counts if there is no error, or an error that says how a task stands.
func Answer(into *json.RawMessage) WaitOption {
	return claimOption(func(o *sessionOptions) { o.answer = into })
}

// keepAnswer stores the last answer for [Answer]; nil: there is none.
func (o *sessionOptions) keepAnswer(a *answer) {
	if o.answer == nil {
		return
	}
	if *o.answer = nil; a != nil {
		*o.answer = a.body
	}
}

// TTL is how long the lease lasts after the last renewal that the server acknowledged: how long others have to wait if this program
// dies. The client renews at a third of it. Not with a session, whose own ttl counts.
func TTL(d time.Duration) CommonOption {
	return commonOption(func(o *sessionOptions) { o.ttl = d })
}

// Owner says who holds it, for others to see, instead of the client's owner. At most 256 bytes.
func Owner(s string) CommonOption {
	return commonOption(func(o *sessionOptions) { o.owner = s })
}

// Metadata says why it is held, for others to see. At most 4096 bytes.
func Metadata(s string) CommonOption {
	return commonOption(func(o *sessionOptions) { o.metadata = s })
}

// Key sets the key (or the id of a session), made by [NewKey]. The same key means the same request: a program that was started anew gets
// the hold that it had. When an acquire with such a key fails or its context ends, the client does not give the key up, since the program
// is expected to come back with it.
func Key(key string) CommonOption {
	return commonOption(func(o *sessionOptions) { o.key = key })
}

// Wait bounds the whole call, by the client's clock: the time in the queue, and also the time without a server. If a server is silent at
// the end, it gets another second for its answer, and in any case the time of [WithTryTimeout]. Without Wait, Lock and Once wait as long as
// their context lasts. With 0 or less, they do not wait.
func Wait(d time.Duration) WaitOption { return waitOption(max(d, 0)) }

type waitOption time.Duration

func (d waitOption) applyLock(o *lockOptions) { o.wait, o.try = time.Duration(d), false }
func (d waitOption) applyTask(o *taskOptions) { o.wait = time.Duration(d) }

func (o *sessionOptions) check() error {
	switch {
	case o.ttl < 0 || o.ttl > 0 && o.ttl < time.Millisecond:
		return reject("the ttl must be a millisecond or more")
	case o.key != "" && !isKey(o.key):
		return reject("a key or id has 32 characters of 0-9A-Za-z")
	}
	return nil
}

func checkName(name string) error {
	if err := values.CheckName(name); err != nil {
		return reject("%v", err)
	}
	return nil
}

// reject returns an [ErrRefused] for a request that the client itself finds invalid.
func reject(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}
