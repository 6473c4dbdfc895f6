package service

import (
	"context"
	"errors"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// BackendError converts an error from a backend call into an *apierr.Error, or into apierr.ErrGone
// if the call's context has ended.
func BackendError(ctx context.Context, err error) error {
	r := &apierr.Error{Cause: err}
	switch {
	case ctx.Err() != nil:
		return apierr.ErrGone
	case errors.Is(err, node.ErrStopping):
		r.Code, r.Detail = apierr.CodeUnavailable, "The server is shutting down. Retry on another node, or after the restart."
	case errors.Is(err, node.ErrUnknown):
		r.Code, r.Detail = apierr.CodeUnknown, "The outcome is unknown: the request was not confirmed in time and may still take effect. A retry with the same key is safe."
	case errors.Is(err, node.ErrDiskFull):
		r.Code, r.Detail = apierr.CodeDiskFull, "The server's disk is nearly full, so it rejects new locks. Renewals and releases still work. An operator must free disk space."
	case errors.Is(err, node.ErrOverloaded):
		r.Code, r.Detail = apierr.CodeOverloaded, "The server is overloaded. Nothing was changed. Retry with backoff."
	case errors.Is(err, node.ErrUnavailable):
		r.Code, r.Detail = apierr.CodeUnavailable, "This node cannot commit writes right now, usually because it has no quorum. Nothing was changed. Retry shortly, or on another node."
	case errors.Is(err, node.ErrNotYetSupported):
		r.Code, r.Detail = apierr.CodeNotYetSupported, notYetDetail(err)
	case errors.Is(err, node.ErrMalformed):
		r.Code, r.Detail = apierr.CodeInvalidRequest, "The request contains text that is not valid UTF-8."
	default:
		return apierr.Internal(err)
	}
	return r
}

// notYetDetail names the nodes that must be upgraded, if they are known.
func notYetDetail(err error) string {
	detail := "This feature requires all nodes of the cluster to be upgraded"
	if e := (*node.NotYetError)(nil); errors.As(err, &e) && len(e.Behind) > 0 {
		return detail + ": " + e.Error() + "."
	}
	return detail + `; run "doubledutch cluster status" to see their versions.`
}

// KeyError is like apierr.FromOutcome for a request that carries a lock key. If the key's lease was
// force-released, it looks up the operator and the reason.
func (s *Service) KeyError(c Client, key string, out *locktable.Outcome) error {
	err := apierr.FromOutcome(out)
	if out.Code != locktable.Broken {
		return err
	}
	k, _ := locktable.ParseKey(key)
	var broken *apierr.BrokenBy
	_ = s.Read(c, func(t *locktable.Table, _ locktable.Time) { broken = apierr.BrokenIn(t, k) })
	if broken == nil {
		return err
	}
	return broken.Err()
}
