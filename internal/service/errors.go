package service

import (
	"context"
	"errors"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// BackendError turns an error of the backend, which was called with ctx, into what the client is told, or into ErrGone.
func BackendError(ctx context.Context, err error) error {
	r := &apierr.Error{Cause: err}
	switch {
	case ctx.Err() != nil:
		return apierr.ErrGone
	case errors.Is(err, node.ErrStopping):
		r.Code, r.Detail = apierr.CodeUnavailable, "The server is stopping; ask again in a moment."
	case errors.Is(err, node.ErrUnknown):
		r.Code, r.Detail = apierr.CodeUnknown, "The server could not learn whether the request took effect. Repeating it with the same key is safe."
	case errors.Is(err, node.ErrDiskFull):
		r.Code, r.Detail = apierr.CodeDiskFull, "The disk is nearly full; locks can be renewed and released, but not acquired."
	case errors.Is(err, node.ErrOverloaded):
		r.Code, r.Detail = apierr.CodeOverloaded, "More is asked of the server than it can do; ask again in a moment."
	case errors.Is(err, node.ErrUnavailable):
		r.Code, r.Detail = apierr.CodeUnavailable, "The server cannot reach a majority or its log at the moment; nothing was changed."
	case errors.Is(err, node.ErrNotYetSupported):
		r.Code, r.Detail = apierr.CodeNotYetSupported, notYetDetail(err)
	case errors.Is(err, node.ErrMalformed):
		r.Code, r.Detail = apierr.CodeInvalidRequest, "The request cannot be written down; some text in it is not valid."
	default:
		return apierr.Internal(err)
	}
	return r
}

// notYetDetail says who keeps the cluster from what was asked.
func notYetDetail(err error) string {
	detail := "This can be used once every node of the cluster runs a version that knows it"
	if e := (*node.NotYetError)(nil); errors.As(err, &e) && len(e.Behind) > 0 {
		return detail + ": " + e.Error() + "."
	}
	return detail + "; doubledutch cluster status shows their versions."
}

// Refused is the function Refused for a request by a key: of a broken one it finds out by whom and why.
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
