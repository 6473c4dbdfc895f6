package redis

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis/recognize"
)

// A reply is nil, a string (a bulk string), an int64, a bool, a []any, a pendingToken, a
// recognize.OK, or one of these.
type (
	status     string // a simple string, such as OK
	errorReply string // starts with an upper-case error code
	pairs      []any  // alternating keys and values: a map in RESP3, an array in RESP2
	push       []any  // an out-of-band message
	nullArray  struct{}
)

func (e errorReply) Error() string { return string(e) }

// toErrorReply converts an error of the service into a reply with the closest Redis error code.
func toErrorReply(err error) errorReply {
	if reply, ok := errors.AsType[errorReply](err); ok {
		return reply
	}

	apiErr := apierr.From(err)
	switch apiErr.Code {
	case apierr.CodeUnauthorized:
		return errorReply("NOAUTH Authentication required. " + apiErr.Detail)
	case apierr.CodeForbidden:
		return errorReply("NOPERM " + apiErr.Detail)
	case apierr.CodeUnavailable: // Redis says the same during startup, so libraries retry
		return errorReply("LOADING " + apiErr.Detail)
	// The service explains the following in terms of lock keys and options that Redis does not have.
	case apierr.CodeUnknown:
		return "ERR the outcome is unknown: the command was not confirmed in time and may still take effect; read the key before you repeat it"
	case apierr.CodeKeySpent:
		return "ERR the command took effect during a failover, but a key that it set has expired or been deleted since"
	case apierr.CodeModeMismatch:
		return "LOCKED the key cannot be set now, because a limit, a lock delay or a subtree lock applies to it; see doubledutch show"
	}
	return errorReply("ERR " + apiErr.Detail)
}

// appendReply appends the encoding of a reply in the given protocol version, 2 or 3.
func appendReply(b []byte, reply any, version int) []byte {
	switch r := reply.(type) {
	case nil:
		return append(b, pick(version, "$-1\r\n", "_\r\n")...)
	case nullArray:
		return append(b, pick(version, "*-1\r\n", "_\r\n")...)
	case status:
		return appendLine(b, '+', string(r))
	case recognize.OK:
		return appendLine(b, '+', "OK")
	case errorReply:
		return appendLine(b, '-', string(r))
	case pendingToken:
		return appendReply(b, r.resolve(), version)
	case int64:
		return appendNumber(b, ':', r)
	case bool:
		if r {
			return append(b, pick(version, ":1\r\n", "#t\r\n")...)
		}
		return append(b, pick(version, ":0\r\n", "#f\r\n")...)
	case string:
		return append(append(appendNumber(b, '$', int64(len(r))), r...), "\r\n"...)
	case []any:
		return appendAggregate(b, '*', len(r), r, version)
	case pairs:
		return appendAggregate(b, pick[byte](version, '*', '%'), pick(version, len(r), len(r)/2), r, version)
	case push:
		return appendAggregate(b, pick[byte](version, '*', '>'), len(r), r, version)
	}
	panic(fmt.Sprintf("redis: unexpected reply of type %T", reply))
}

func pick[T any](version int, resp2, resp3 T) T {
	if version == 3 {
		return resp3
	}
	return resp2
}

func appendNumber(b []byte, kind byte, n int64) []byte {
	return append(strconv.AppendInt(append(b, kind), n, 10), "\r\n"...)
}

// appendLine replaces control characters, so that text from a client cannot forge a reply.
func appendLine(b []byte, kind byte, text string) []byte {
	b = append(b, kind)
	for i := range len(text) {
		b = append(b, max(text[i], ' '))
	}
	return append(b, "\r\n"...)
}

func appendAggregate(b []byte, kind byte, n int, values []any, version int) []byte {
	b = appendNumber(b, kind, int64(n))
	for _, v := range values {
		b = appendReply(b, v, version)
	}
	return b
}

// parseInt parses an integer as strictly as Redis does: without a plus sign or leading zeros.
func parseInt(s string) (int64, error) {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n == math.MinInt64 || s[0] == '+' || s[0] == '0' && len(s) > 1 || strings.HasPrefix(s, "-0") {
		return 0, errNotInteger
	}
	return n, nil
}
