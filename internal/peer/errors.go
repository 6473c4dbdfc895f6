package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"unicode"
)

var (
	// ErrRefused means that one of the two nodes rejected the handshake. The error text says why.
	// Nothing was delivered, and a retry will fail until the cause is fixed.
	ErrRefused = errors.New("refused")
	// ErrUnreachable means that the request was definitely not delivered.
	ErrUnreachable = errors.New("unreachable")
	// ErrBroken means that the request was sent but no response arrived, so its outcome is unknown.
	ErrBroken = errors.New("connection lost before the response arrived")
)

// A RemoteError is an error returned by the remote node's Config.Handle.
type RemoteError struct{ Text string }

func (e *RemoteError) Error() string { return e.Text }

// errRetired means that a session ended before the call was queued on it.
var errRetired = errors.New("connection is closed")

// errIdle is the reason for closing an unused connection.
var errIdle = errors.New("connection was idle")

func refused(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, sanitize(fmt.Sprintf(format, args...)))
}

// unreachable returns an ErrUnreachable for addr that also wraps the cause.
func unreachable(addr string, why error) error {
	return fmt.Errorf("%w: %s: %w", ErrUnreachable, addr, why)
}

func broken(addr string, why error) error {
	return fmt.Errorf("%w: %s: %w", ErrBroken, addr, why)
}

// cause returns an error that wraps both ctx.Err() and context.Cause(ctx).
func cause(ctx context.Context) error {
	if why := context.Cause(ctx); why != nil && !errors.Is(why, ctx.Err()) {
		return fmt.Errorf("%w: %w", ctx.Err(), why)
	}
	return ctx.Err()
}

// sanitize makes text from a remote node safe for logs and terminals: one line of at most maxReason
// bytes, without control characters.
func sanitize(text string) string {
	text = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || r == unicode.ReplacementChar {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, " "))

	if len(text) > maxReason {
		text = strings.ToValidUTF8(text[:maxReason], "") // drops a character that was cut in two
	}
	return text
}

// isRemoteAlert reports whether err is a TLS alert sent by the other side.
func isRemoteAlert(err error) bool {
	var opErr *net.OpError
	return errors.As(err, &opErr) && opErr.Op == "remote error"
}
