package mysql

import (
	"errors"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// failure is an error of MySQL. Drivers recognise errors by the number, and some by the state.
type failure struct {
	number uint16
	state  string
	text   string
}

func (f *failure) Error() string { return f.text }

func fail(number uint16, state, format string, args ...any) *failure {
	return &failure{number, state, fmt.Sprintf(format, args...)}
}

var (
	errInterrupted = fail(1317, "70100", "Query execution was interrupted")
	errTooDeep     = fail(1436, "HY000", "The expressions of this statement stand in each other more than %d deep.", maxDepth)
	errTooMany     = fail(1436, "HY000", "The expressions of this statement have more than %d values.", maxOperands)
)

// unsupported tells a program that this server is no database.
func unsupported(what string) *failure {
	return fail(1235, "42000", "This is DoubleDutch, a lock server, and no database: it has GET_LOCK and the functions around it, and does not know %s.", what)
}

func syntax(near string) *failure {
	if near == "" {
		return fail(1064, "42000", "You have an error in your SQL syntax: the statement ends too early.")
	}
	return fail(1064, "42000", "You have an error in your SQL syntax near '%.80s', or use what only a database has. This is DoubleDutch, a lock server.", near)
}

// asFailure turns an error of the desk into one of MySQL.
func asFailure(err error) *failure {
	if f := (*failure)(nil); errors.As(err, &f) {
		return f
	}
	r := apierr.From(err)
	switch r.Code {
	case apierr.CodeDeadlock:
		return fail(3058, "HY000", "Deadlock found when trying to get user-level lock; try rolling back transaction/releasing locks and restarting lock acquisition. %s", r.Detail)
	case apierr.CodeInvalidName:
		return fail(3057, "42000", "Incorrect user-level lock name: %s", r.Detail)
	case apierr.CodeUnauthorized:
		return fail(1045, "28000", "Access denied: %s", r.Detail)
	case apierr.CodeForbidden:
		return fail(1227, "42000", "Access denied; %s", r.Detail)
	case apierr.CodeCancelled:
		return errInterrupted
	}
	return fail(1105, "HY000", "%s", r.Detail)
}

// brief quotes a name in an error, shortened.
func brief(s string) string { return fmt.Sprintf("'%.80s'", s) }
