package mysql

import (
	"errors"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// TooManyClients is the packet with error 1040 that MySQL sends in place of its greeting.
const TooManyClients = "\x17\x00\x00\x00\xff\x10\x04Too many connections"

// A sqlError is an error in MySQL's format. Drivers identify errors by number or by SQLSTATE.
type sqlError struct {
	number uint16
	state  string
	text   string
}

func (f *sqlError) Error() string { return f.text }

func newError(number uint16, state, format string, args ...any) *sqlError {
	return &sqlError{number, state, fmt.Sprintf(format, args...)}
}

var (
	errInterrupted = newError(1317, "70100", "Query execution was interrupted")
	errTooDeep     = newError(1436, "HY000", "The statement nests expressions more than %d levels deep.", maxDepth)
	errTooMany     = newError(1436, "HY000", "The statement has more than %d operands.", maxOperands)

	errResultTooLarge = newError(1301, "HY000",
		"The values of the statement and of the connection's open cursors exceed the limit of %d MiB.", maxResult>>20)
)

// unsupported returns the error for a feature that only a real database has.
func unsupported(what string) *sqlError {
	return newError(1235, "42000",
		"This is DoubleDutch, a lock server, not a database. It supports GET_LOCK and related functions, but not %s.", what)
}

func syntax(near string) *sqlError {
	if near == "" {
		return newError(1064, "42000", "You have an error in your SQL syntax: the statement ends too early.")
	}
	return newError(1064, "42000",
		"You have an error in your SQL syntax near '%.80s'. This is DoubleDutch, a lock server, which supports only a small subset of SQL.",
		near)
}

// asSQLError converts a service error into a MySQL error.
func asSQLError(err error) *sqlError {
	if sqlErr := (*sqlError)(nil); errors.As(err, &sqlErr) {
		return sqlErr
	}

	apiErr := apierr.From(err)
	switch apiErr.Code {
	case apierr.CodeDeadlock:
		return newError(3058, "HY000",
			"Deadlock found when trying to get user-level lock; try rolling back transaction/releasing locks and restarting lock acquisition. %s",
			apiErr.Detail)
	case apierr.CodeInvalidName:
		return newError(3057, "42000", "Incorrect user-level lock name: %s", apiErr.Detail)
	case apierr.CodeUnauthorized:
		return newError(1045, "28000", "Access denied: %s", apiErr.Detail)
	case apierr.CodeForbidden:
		return newError(1227, "42000", "Access denied; %s", apiErr.Detail)
	case apierr.CodeCancelled:
		return errInterrupted
	// The service explains the following in terms of lock keys and sessions that MySQL does not have.
	case apierr.CodeUnknown:
		return newError(1105, "HY000",
			"The outcome is unknown: the statement was not confirmed in time and may still take effect. Close the connection to release all of its locks.")
	case apierr.CodeKeySpent:
		return newError(1105, "HY000",
			"The lock was granted during a failover, but has been released since. Call GET_LOCK again.")
	case apierr.CodeNoSession:
		return newError(1105, "HY000", "The locks of this connection have expired. Reconnect, and acquire them again.")
	}
	return newError(1105, "HY000", "%s", apiErr.Detail)
}

// quote quotes s for an error message, truncating it if necessary.
func quote(s string) string { return fmt.Sprintf("'%.80s'", s) }
