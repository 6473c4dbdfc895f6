package service

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// Refusal is the one error type of all doors.
type Refusal struct {
	Code Code
	// Detail is one sentence for the client. It carries no key and no session id.
	Detail string
	// Field names the member, parameter or header that is wrong, if one is.
	Field string
	// Held is set with CodeHeld.
	Held *locktable.Outcome
	// HeldName is which lock of a set Held is about, if that is known.
	HeldName string
	// Slots is set with CodeModeMismatch, if the lock is in use with that many, and Per if they come back after that time.
	Slots uint32
	Per   time.Duration
	// Cycle may be set with CodeDeadlock.
	Cycle *locktable.Chain
	// Task may be set with CodeNotClaimant and CodeTaskChanged.
	Task *locktable.TaskInfo
	// Broken is set with CodeBroken, if it is remembered by whom and why.
	Broken *BrokenBy
	// Cause is for the log, never for the client.
	Cause error
}

func (r *Refusal) Error() string {
	if r.Cause != nil {
		return string(r.Code) + ": " + r.Detail + ": " + r.Cause.Error()
	}
	return string(r.Code) + ": " + r.Detail
}

func (r *Refusal) Unwrap() error { return r.Cause }

// Refuse returns a refusal; detail is one sentence for the client.
func Refuse(code Code, detail string) *Refusal { return &Refusal{Code: code, Detail: detail} }

// RefuseField is Refuse for a value that is wrong; field is what the client calls it.
func RefuseField(field, detail string) *Refusal {
	return &Refusal{Code: CodeInvalidField, Detail: detail, Field: field}
}

// ErrGone says that nobody is there to be answered.
var ErrGone = errors.New("the client went away")

const internalDetail = "Something went wrong inside the server."

// AsRefusal returns err as a refusal; what is none becomes CodeInternal.
func AsRefusal(err error) *Refusal {
	var r *Refusal
	if errors.As(err, &r) {
		return r
	}
	return &Refusal{Code: CodeInternal, Detail: internalDetail, Cause: err}
}

// Failure turns an error of the backend, which was called with ctx, into what the client is told, or into ErrGone.
func Failure(ctx context.Context, err error) error {
	r := &Refusal{Cause: err}
	switch {
	case ctx.Err() != nil:
		return ErrGone
	case errors.Is(err, node.ErrStopping):
		r.Code, r.Detail = CodeUnavailable, "The server is stopping; ask again in a moment."
	case errors.Is(err, node.ErrUnknown):
		r.Code, r.Detail = CodeUnknown, "The server could not learn whether the request took effect. Repeating it with the same key is safe."
	case errors.Is(err, node.ErrDiskFull):
		r.Code, r.Detail = CodeDiskFull, "The disk is nearly full; locks can be renewed and released, but not acquired."
	case errors.Is(err, node.ErrOverloaded):
		r.Code, r.Detail = CodeOverloaded, "More is asked of the server than it can do; ask again in a moment."
	case errors.Is(err, node.ErrUnavailable):
		r.Code, r.Detail = CodeUnavailable, "The server cannot reach a majority or its log at the moment; nothing was changed."
	case errors.Is(err, node.ErrNotYetSupported):
		r.Code, r.Detail = CodeNotYetSupported, notYetDetail(err)
	case errors.Is(err, node.ErrMalformed):
		r.Code, r.Detail = CodeInvalidRequest, "The request cannot be written down; some text in it is not valid."
	default:
		r.Code, r.Detail = CodeInternal, internalDetail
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

// Sentence makes the texts of other packages, which begin in lower case and end without a full stop, fit for a client.
func Sentence(s string) string {
	if s == "" {
		return "The request breaks a rule of the server."
	}
	if c := s[0]; c >= 'a' && c <= 'z' {
		s = string(c-'a'+'A') + s[1:]
	}
	return strings.TrimSuffix(s, ".") + "."
}
