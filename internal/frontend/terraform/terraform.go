// Package terraform implements state locking for the "http" backend of Terraform and OpenTofu. The
// state itself is stored elsewhere.
//
// Each run chooses a random lock ID, which the server treats as a secret. The lock key is derived
// from that ID, so retries are idempotent. Other clients see a separate public ID, which can only
// be used to force-unlock. Terraform never renews its lease.
package terraform

import (
	"crypto/sha256"
	"net/http"
	"net/url"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

type handler struct{ svc *service.Service }

var errOff = apierr.New(httpserver.CodeNotFound, "Terraform state locking is not enabled on this DoubleDutch server. Start the server with --terraform.")

// Frontend returns the Terraform routes. If on is false, they respond with an error that says how
// to enable them.
func Frontend(svc *service.Service, on bool) httpserver.Frontend {
	h := &handler{svc}
	lock, unlock := h.lock, h.unlock
	if !on {
		off := func(*httpserver.Call) error { return errOff }
		lock, unlock = off, off
	}
	// Terraform makes only three attempts. If they failed at once during an outage, a run that has
	// finished would leave its state locked until the TTL ends.
	return httpserver.Frontend{FormatError: formatError, TrailingNewline: true, Routes: []httpserver.Route{
		{Method: http.MethodPost, AltMethod: "LOCK", Pattern: "/terraform/{name}", Auth: httpserver.AuthBasic, Requires: acl.Lock, Patient: true, Handle: lock},
		{Method: http.MethodDelete, AltMethod: "UNLOCK", Pattern: "/terraform/{name}", Auth: httpserver.AuthBasic, Requires: httpserver.CheckedByHandler, Essential: true, Patient: true, Handle: unlock},
	}}
}

func (h *handler) lock(c *httpserver.Call) error {
	body, err := c.Body()
	if err != nil {
		return err
	}
	run, ok := parse(body)
	if !ok {
		return apierr.New(httpserver.CodeInvalidBody, "The body must be Terraform's lock info: a JSON object with an ID. This endpoint provides locking only and does not store state.")
	}
	public := run.public(c.Params[0])
	a := &command.Acquire{Name: c.Params[0], Key: keyOf(c, run.ID), Owner: public.owner(), Metadata: public.metadata()}
	if err := h.parseDurations(c, a); err != nil {
		return err
	}
	if err := h.svc.CheckAcquire(c, a); err != nil {
		return err
	}
	out, err := h.svc.Acquire(c, a, service.Policy{})
	if err != nil {
		return err
	}
	if out.Code == locktable.Held && out.BlockedBy != nil {
		return &apierr.Error{Code: apierr.CodeHeld, Held: &out, Detail: apierr.HeldDetail(a.GetName(), &out)}
	}
	if out.Code != locktable.Granted {
		return h.svc.KeyError(c, a.GetKey(), &out)
	}
	c.Buf = appendGrant(c.Buf[:0], run.ID, &out)
	return c.JSON(http.StatusOK)
}

const keyAlphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// keyOf derives the lock key from the lock name and the run's ID, which may be any string.
func keyOf(c *httpserver.Call, id string) string {
	hash := sha256.Sum256([]byte(c.Params[0] + "\x00" + id))
	for i, b := range hash {
		hash[i] = keyAlphabet[int(b)%len(keyAlphabet)]
	}
	return string(hash[:locktable.KeyLen])
}

// parseDurations reads ttl and wait from the query. The default TTL is the server's maximum,
// because a lease that expired during a run would let a second run start.
func (h *handler) parseDurations(c *httpserver.Call, a *command.Acquire) error {
	q, err := c.Query()
	if err != nil {
		return err
	}
	if err := httpserver.RejectTree(q); err != nil {
		return err
	}
	longest, err := h.svc.MaxTTL(c)
	if err != nil {
		return err
	}
	if a.Ttl, err = duration(q, longest, "ttl", "lifetime"); err != nil {
		return err
	}
	if a.GetTtl() == 0 {
		return apierr.InvalidField("ttl", "The parameter ttl must be greater than 0.")
	}
	a.Wait, err = duration(q, 0, "wait", "timeout")
	return err
}

// duration parses a query parameter that is a duration such as 12h, or a number of seconds. names
// are the parameter's name and its aliases.
func duration(q url.Values, fallback time.Duration, names ...string) (int64, error) {
	if httpserver.FirstParam(q, names...) == nil {
		return int64(fallback), nil
	}
	text, err := httpserver.Param(q, names...)
	if err != nil {
		return 0, err
	}
	d, err := values.Duration(text)
	if err != nil {
		return 0, apierr.InvalidField(names[0], "The parameter "+names[0]+" must be a duration such as 90s, 12h or 2d, or a number of seconds.")
	}
	return int64(service.AtLeastMinTTL(d)), nil
}

func (h *handler) unlock(c *httpserver.Call) error {
	body, err := c.Body()
	if err != nil {
		return err
	}
	if len(body) == 0 {
		return h.force(c)
	}
	run, ok := parse(body)
	if !ok {
		return apierr.New(httpserver.CodeInvalidBody, "The body must be Terraform's lock info: a JSON object with an ID.")
	}
	if err := h.svc.CheckName(c, c.Params[0]); err != nil {
		return err
	}
	key := keyOf(c, run.ID)
	out, err := h.svc.Do(c, command.FromRelease(&command.Release{Name: c.Params[0], Key: key}))
	if err != nil {
		return err
	}
	switch out.Code {
	case locktable.Released:
	case locktable.NotHeld, locktable.KeySpent:
		token, err := h.tokenByPublicID(c, run.ID)
		if err != nil {
			return err
		}
		if token > 0 {
			return h.breakUpTo(c, token, "forced open by the ID that Terraform shows")
		}
		again, err := h.hasReleased(c, run)
		if err != nil {
			return err
		}
		if !again {
			return errNotHeld
		}
	default:
		return h.svc.KeyError(c, key, &out)
	}
	return c.Text("")
}

var errNotHeld = apierr.New(apierr.CodeNotHeld, "This run does not hold the lock. If its lease expired or was force-unlocked, another run may have held the lock in the meantime.")

// tokenByPublicID returns the fencing token of the lease with this public ID, or 0.
func (h *handler) tokenByPublicID(c *httpserver.Call, id string) (token uint64, err error) {
	err = h.svc.ReadLock(c, c.Params[0], func(tb *locktable.Table, now locktable.Time) {
		l, _ := tb.Lock(c.Params[0], 1)
		for _, holder := range l.Holders {
			if i, ok := parseMetadata(holder.Metadata); ok && i.ID == id && holder.Deadline > now {
				token = holder.Token
			}
		}
	})
	return token, err
}

// hasReleased reports whether the run has already released the lock, in which case this request is
// a retry after a lost response.
func (h *handler) hasReleased(c *httpserver.Call, run *lockInfo) (released bool, err error) {
	const historyDepth = 100
	err = h.svc.ReadLock(c, c.Params[0], func(tb *locktable.Table, _ locktable.Time) {
		for _, past := range tb.History(c.Params[0], historyDepth) {
			if _, owner := locktable.SplitOwner(past.Owner); owner == run.public(c.Params[0]).owner() {
				released = past.How == locktable.EventReleased
				return
			}
		}
	})
	return released, err
}

// force handles an UNLOCK without an ID, which is what `terraform force-unlock` sends. It could
// break the lease of a run that has acquired the lock in the meantime, so it requires ?force=true.
func (h *handler) force(c *httpserver.Call) error {
	q, err := c.Query()
	if err != nil {
		return err
	}
	if force, err := httpserver.Param(q, "force"); err != nil || force != "true" {
		return apierr.New(apierr.CodeRefused, "The UNLOCK request has no lock ID. To force-unlock the current holder, add ?force=true to the unlock address or run doubledutch break.")
	}
	if err := h.svc.CheckName(c, c.Params[0]); err != nil {
		return err
	}
	var newest uint64
	err = h.svc.ReadLock(c, c.Params[0], func(tb *locktable.Table, now locktable.Time) { newest = tb.Newest(c.Params[0], now) })
	if err != nil {
		return err
	}
	if newest == 0 {
		return c.Text("") // the lock is free
	}
	return h.breakUpTo(c, newest, "forced open by an UNLOCK without an ID")
}

// breakUpTo breaks the leases whose fencing tokens are at most token, if the caller has permission.
func (h *handler) breakUpTo(c *httpserver.Call, token uint64, why string) error {
	b := &command.Break{Name: c.Params[0], UpToToken: token, Owner: "terraform force-unlock", Reason: why}
	out, err := h.svc.Do(c, command.FromBreak(b))
	if err != nil {
		return err
	}
	if out.Code != locktable.Released && out.Code != locktable.NotHeld {
		return apierr.FromOutcome(&out)
	}
	return c.Text("")
}
