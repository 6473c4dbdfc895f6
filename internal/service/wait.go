package service

import (
	"context"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// Policy says how a request waits, and what becomes of what it got when its client may not have learnt of it. The desk sets its Wait.
type Policy = node.Policy

// Queued is a command that may wait in a queue, and whose grant can be taken back: a *command.Acquire or a *command.ClaimTask.
type Queued = node.Queued

// Acquire has a applied, and waits if a asks for that. Any outcome but Granted comes back as an outcome as well; the error is a refusal,
// or ErrGone; if p allows it, it may be a *Postponed. A grant belongs to the client once Deliver has told it. a is not used for another request.
func (d *Service) Acquire(c Client, a Queued, p Policy) (out locktable.Outcome, err error) {
	if err := d.admit(c.Caller(), ownerOf(a), func() (acl.Permission, []string) { return neededToTake(a) }); err != nil {
		return out, err
	}
	r := request{svc: d, client: c, a: a, policy: p}
	if a.GetWait() == 0 {
		out, err = d.backend.Acquire(c.Context(), a, p)
		err = r.settle(&out, err)
		return out, err
	}
	w := r // stays behind when the request is postponed
	p.Wait = w.begin
	out, err = d.backend.Acquire(c.Context(), a, p)
	if later, ok := err.(*node.Parked); ok { //nolint:errorlint // as it comes
		return out, &Parked{Wake: later.Wake, End: func() (out locktable.Outcome, err error) {
			err = later.End(&out)
			err = w.settle(&out, err)
			return out, err
		}}
	}
	err = w.settle(&out, err)
	return out, err
}

// Parked is the error of an Acquire that waits without its goroutine. Where many wait, that is most of the memory that they take.
type Parked struct {
	// Wake has f called, once and in a goroutine of its own, when End has something to do.
	Wake func(f func())
	// End returns what Acquire would have.
	End func() (locktable.Outcome, error)
}

func (*Parked) Error() string { return "the request waits" }

// ownerOf returns where a says who asks.
func ownerOf(a Queued) *string {
	if t, ok := a.(*command.ClaimTask); ok {
		return &t.Owner
	}
	return &a.(*command.Acquire).Owner
}

// request is one that may wait.
type request struct {
	svc    *Service
	client Client
	a      Queued
	policy Policy
	ctx    context.Context // of the wait; nil: it has not come to that
	end    func()
}

func (r *request) begin() context.Context {
	r.ctx, r.end = r.client.Wait()
	return r.ctx
}

// settle returns what the client is told of the outcome, or of the error, with which the backend has answered. It takes back what nobody may
// have any more.
func (r *request) settle(out *locktable.Outcome, err error) error {
	// A client that need not wait gets an answer so soon that it is tried in any case; Deliver sees whether anybody was there.
	ctx, waited := r.client.Context(), r.ctx != nil
	if waited {
		defer r.end()
		ctx = r.ctx
	}
	if err != nil {
		return BackendError(ctx, err)
	}
	got := out.Code == locktable.Granted || out.Code == locktable.Waiting
	switch {
	case ctx.Err() != nil || got && r.a.GetWait() != 0 && r.client.Disconnected():
		err = apierr.ErrGone
	case got && waited: // it may have lost its rights meanwhile
		var set acl.Set
		if set, err = r.svc.Permissions(r.client.Caller()); err == nil {
			err = auth.Check(set, func() (acl.Permission, []string) { return neededToTake(r.a) })
		}
	}
	if err != nil && got {
		r.svc.backend.Abandon(r.a, r.policy)
	}
	r.svc.hide(r.client.Caller(), out)
	return err
}

// Deliver tells the client of the grant to a, by write, which returns once the answer is handed to the system. If the client cannot have
// got it, the grant is taken back, since nobody knows of it.
func (d *Service) Deliver(c Client, a Queued, p Policy, write func() error) {
	if !d.DeliverPosition(c, a, p, write) && !p.ComesBack() {
		d.undelivered()
	}
}

// DeliverPosition is Deliver for an answer about a place in a queue. It tells whether the client may have got that.
func (d *Service) DeliverPosition(c Client, a Queued, p Policy, write func() error) bool {
	// Before, since a client that has its answer may go. Whether one that would wait was there, Acquire has just seen.
	left := a.GetWait() == 0 && c.Disconnected()
	if write() == nil && c.MayHaveReceived(left) {
		return true
	}
	d.backend.Abandon(a, p)
	return false
}

// Revoke gives up a grant of which the client was not told, as if it had never been, and returns when that is done, or cannot be.
func (d *Service) Revoke(c Client, a Queued) {
	if _, err := d.propose(c, command.FromAbandon(&command.Abandon{Key: a.GetKey(), RequestId: a.GetRequestId()})); err != nil {
		d.backend.Abandon(a, Policy{NewKey: true})
	}
}
