package apierr

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Error is the one error type of all doors.
type Error struct {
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
	// UsageRecorded is set if a release failed but the usage that it reported was recorded.
	UsageRecorded bool
	// Cause is for the log, never for the client.
	Cause error
}

func (r *Error) Error() string {
	if r.Cause != nil {
		return string(r.Code) + ": " + r.Detail + ": " + r.Cause.Error()
	}
	return string(r.Code) + ": " + r.Detail
}

func (r *Error) Unwrap() error { return r.Cause }

// New returns a refusal; detail is one sentence for the client.
func New(code Code, detail string) *Error { return &Error{Code: code, Detail: detail} }

// InvalidField is Refuse for a value that is wrong; field is what the client calls it.
func InvalidField(field, detail string) *Error {
	return &Error{Code: CodeInvalidField, Detail: detail, Field: field}
}

// ErrGone says that nobody is there to be answered.
var ErrGone = errors.New("the client went away")

const internalDetail = "Internal server error. See the server log for details."

// From returns err as a refusal; what is none becomes CodeInternal.
func From(err error) *Error {
	var r *Error
	if errors.As(err, &r) {
		return r
	}
	return Internal(err)
}

// Sentence makes the texts of other packages, which begin in lower case and end without a full stop, fit for a client.
func Sentence(s string) string {
	if s == "" {
		return "The request is invalid."
	}
	if c := s[0]; c >= 'a' && c <= 'z' {
		s = string(c-'a'+'A') + s[1:]
	}
	return strings.TrimSuffix(s, ".") + "."
}

// Indeterminate tells whether a request that came back with err may have taken effect.
func Indeterminate(err error) bool {
	switch {
	case err == nil:
		return false
	case errors.Is(err, ErrGone):
		return true
	}
	code := From(err).Code
	return code == CodeUnknown || code == CodeInternal
}

// Internal returns a CodeInternal error. The cause is logged, and never sent to the client.
func Internal(cause error) *Error {
	return &Error{Code: CodeInternal, Detail: internalDetail, Cause: cause}
}

// maxQuoted is how many bytes of a name a message repeats.
const maxQuoted = 100

// Quote quotes a name for a message, shortened if it is long.
func Quote(name string) string {
	if len(name) > maxQuoted {
		name = strings.ToValidUTF8(name[:maxQuoted], "") + "…"
	}
	return strconv.Quote(name)
}
