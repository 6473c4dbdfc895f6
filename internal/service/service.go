package service

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// Backend is what the desk needs of a member of the cluster; *node.Node is one. Its methods are called from many
// goroutines at once.
type Backend interface {
	// Propose has c applied and returns what came of it. Errors wrap the sentinels of package node, or are ctx.Err().
	Propose(ctx context.Context, c *command.Command) (locktable.Outcome, error)
	// ProposeAll applies commands in order, in as few log entries as possible, and fills in their
	// results. It assigns the request IDs of their acquires, and abandons those with unknown outcomes.
	ProposeAll(ctx context.Context, batch []Proposal)
	// Level returns the cluster version. It does not block.
	Level() uint32
	// Acquire is Propose for a command that may wait in the queue, if a asks for that, and as p says. If ctx, or that of the wait, ends first,
	// the place or the grant is given up as by Abandon, and the error is that of the context. It sets the attachment of a.
	Acquire(ctx context.Context, a Queued, p Policy) (locktable.Outcome, error)
	// AcquireOrPark is like Acquire, but may return a non-nil *node.Parked instead of blocking.
	AcquireOrPark(ctx context.Context, a Queued, p Policy) (locktable.Outcome, *node.Parked, error)
	// Abandon takes back what a got and its client cannot have heard of: if the client comes back with its key, as p says, only when it has had
	// some seconds for that. It does not wait.
	Abandon(a Queued, p Policy)
	// Read calls f with the table and the present cluster time. f must be brief and keep no reference to the table.
	Read(ctx context.Context, f func(t *locktable.Table, now locktable.Time)) error
	// Events returns a reader of the events that want accepts, from after on, or, without, from now on.
	Events(ctx context.Context, after *node.EventID, want func(*locktable.Event) bool) (*node.Events, error)
	// AccessToken returns who is let in, as this node knows it, or nil before it knows all that was decided before it started. It does not block.
	AccessToken() *locktable.AccessTokens
}

// Client is one request of a client, as its door sees it. There are two kinds: package web has one for HTTP, and Conn is that of
// a connection with a protocol of its own, so that a new door writes none.
type Client interface {
	// Caller is who asks, as far as it has proved that.
	Caller() auth.Caller
	// Context is that of what does not wait. It goes on when the client may have ended its sending half only, and still reads.
	Context() context.Context
	// Wait is called when the request got a place in a queue. ctx ends when the client hangs up. The desk calls end after the wait.
	Wait() (ctx context.Context, end func())
	// Disconnected tells whether the client has hung up by now, or ended its sending half.
	Disconnected() bool
	// MayHaveReceived tells whether an answer that was written without an error may have got there. left is what Disconnected said before it was written.
	MayHaveReceived(left bool) bool
}

// Service serves the clients of all doors. Its methods may be called from any goroutine.
type Service struct {
	*auth.Authenticator
	backend     Backend
	undelivered func()
	settings    atomic.Pointer[settingsCopy]
	audit       Audit // nil: nobody writes orders down
}

// New returns a desk that wants no API key. undelivered is called for each grant that was taken back because its answer could not be
// written.
func New(b Backend, undelivered func()) *Service {
	s := &Service{Authenticator: auth.New(b.AccessToken), backend: b, undelivered: undelivered}
	s.settings.Store(&settingsCopy{settings: &command.Settings{}}) // allows nothing: the first request fetches the true ones
	return s
}

// NewKey returns a new key or session id.
func NewKey() string { return node.NewKey() }

// Do has cmd applied, also if its client has gone meanwhile. It is for whatever needs no place in a queue: releases, renewals, sessions.
// A refusal by the lock table is an outcome, which Refused turns into an error. If cmd is an Order, the audit tells of it before Do returns.
func (s *Service) Do(c Client, cmd *command.Command) (locktable.Outcome, error) {
	return s.DoAudited(c, auditEventOf(cmd), cmd)
}

// DoAudited is Do for a command of which the audit is told as order; nil: it is none.
func (s *Service) DoAudited(c Client, event *AuditEvent, cmd *command.Command) (locktable.Outcome, error) {
	err := s.authorize(c.Caller(), ownerIn(cmd), func() (acl.Permission, []string) { return requiredFor(cmd) })
	if err != nil {
		return locktable.Outcome{}, s.auditDenial(c, event, err)
	}
	if event != nil {
		return s.proposeAudited(c, event, cmd)
	}
	return s.propose(c, cmd)
}

func (s *Service) propose(c Client, cmd *command.Command) (locktable.Outcome, error) {
	ctx := c.Context()
	out, err := s.backend.Propose(ctx, cmd)
	if err != nil {
		return out, BackendError(ctx, err)
	}
	return out, nil
}

// Read calls f with the table and the present cluster time: whatever was acknowledged before is in it. f must be brief, and keep no
// reference to the table. The caller may be told only of what it may look at: ask Allows or Require.
func (s *Service) Read(c Client, f func(t *locktable.Table, now locktable.Time)) error {
	if err := s.Admit(c.Caller()); err != nil {
		return err
	}
	ctx := c.Context()
	if err := s.backend.Read(ctx, f); err != nil {
		return BackendError(ctx, err)
	}
	return s.Admit(c.Caller()) // it may have been revoked before: only now this node knows all that was acknowledged
}

// AcquireExclusive acquires an exclusive lock under a new lock key. Any outcome other than Granted
// means that the lock is unavailable. A grant must be delivered with Policy{NewKey: true}.
func (s *Service) AcquireExclusive(c Client, name string, ttl, wait time.Duration) (a *command.Acquire, out locktable.Outcome, err error) {
	if a, err = s.NewExclusive(c, name, ttl, wait); err != nil {
		return nil, out, err
	}
	if out, err = s.Acquire(c, a, Policy{NewKey: true}); err != nil {
		return a, out, err
	}
	return a, out, ExclusiveError(&out)
}

// NewExclusive validates its arguments and returns an exclusive acquire with a new lock key. A
// negative wait means no timeout.
func (s *Service) NewExclusive(c Client, name string, ttl, wait time.Duration) (*command.Acquire, error) {
	err := s.Check(c, func(set *command.Settings) error {
		if err := NameRule(set, name); err != nil {
			return err
		}
		if int64(ttl) > set.GetMaxTtl() {
			return apierr.InvalidField("lifetime", tooLong("lifetime", ttl, set.GetMaxTtl()))
		}
		if int64(wait) > set.GetMaxWait() {
			return apierr.InvalidField("timeout", tooLong("timeout", wait, set.GetMaxWait()))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &command.Acquire{Name: name, Key: NewKey(), Ttl: int64(ttl), Wait: int64(wait)}, nil
}

func tooLong(what string, d time.Duration, limit int64) string {
	return fmt.Sprintf("The %s is %s seconds, but the server's maximum is %s.", what, SecondsText(d), SecondsText(time.Duration(limit)))
}

// ExclusiveError is for protocols that answer an acquire with yes or no. It returns nil if out is a
// grant or only means that the lock is in use, and an error for anything else, such as a server
// limit.
func ExclusiveError(out *locktable.Outcome) error {
	switch out.Code {
	case locktable.Granted, locktable.Held, locktable.Cancelled, locktable.ModeMismatch:
		return nil
	}
	return outcomeError(out)
}

// Release ends the hold of key on name. false means that there was none, which a place in the queue counts as, too.
func (s *Service) Release(c Client, name, key string) (released bool, err error) {
	if err := s.CheckName(c, name); err != nil {
		return false, err
	}
	if _, ok := locktable.ParseKey(key); !ok {
		return false, nil
	}
	out, err := s.Do(c, command.FromRelease(&command.Release{Name: name, Key: key}))
	if err != nil {
		return false, err
	}
	switch out.Code {
	case locktable.Released:
		return out.Released > 0, nil
	case locktable.NotHeld, locktable.KeySpent, locktable.NoSession, locktable.Broken:
		return false, nil
	}
	return false, outcomeError(&out)
}

// outcomeError is Refused for a copy of out, which may then stay off the heap for all who are not refused.
func outcomeError(out *locktable.Outcome) error {
	refused := *out
	return apierr.FromOutcome(&refused)
}
