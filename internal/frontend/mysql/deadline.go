package mysql

import (
	"errors"
	"regexp"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// Errors for statement time limits. A limit is set by MySQL's max_execution_time or the equivalent
// optimizer hint, which apply only to SELECT, or by MariaDB's max_statement_time.

var (
	errExecutionTime = newError(3024, "HY000",
		"Query execution was interrupted, maximum statement execution time exceeded")
	errStatementTime = newError(1969, "70100", "Query execution was interrupted (max_statement_time exceeded)")
)

var hinted = regexp.MustCompile(`(?is)^\s*/\*\+.*?\bMAX_EXECUTION_TIME\s*\(\s*([0-9]{1,10})\s*\).*?\*/`)

// hint returns n from a /*+ MAX_EXECUTION_TIME(n) */ hint after the first keyword, or NULL.
func (p *parser) hint(first token) (value, error) {
	match := hinted.FindStringSubmatch(p.s[first.end:p.peek().start])
	if match == nil {
		return value{}, nil
	}
	millis, _, err := parseNumber(match[1])
	return millis, err
}

// deadlineOf returns the deadline of the statement that started at c.started, or the zero time.
func (c *client) deadlineOf(stmt *statement) time.Time {
	timeLimit := time.Duration(c.systemValue("max_statement_time").real() * float64(time.Second))
	if stmt.isSelect {
		millis := stmt.timeLimit
		if millis.kind == null {
			millis = c.systemValue("max_execution_time")
		}
		selectLimit := time.Duration(millis.real()) * time.Millisecond
		if selectLimit > 0 && (timeLimit == 0 || selectLimit < timeLimit) {
			timeLimit = selectLimit
		}
	}

	if timeLimit == 0 {
		return time.Time{}
	}
	return c.started.Add(timeLimit)
}

// withinDeadline calls block with wait, where negative means forever, shortened to the statement's
// deadline. If it was shortened and timedOut reports that block used up the time, withinDeadline
// returns the error for the exceeded time limit.
func (c *client) withinDeadline(
	wait time.Duration,
	block func(wait time.Duration) error,
	timedOut func(error) bool,
) error {
	if c.deadline.IsZero() {
		return block(wait)
	}
	left := max(0, time.Until(c.deadline))
	if wait >= 0 && wait <= left {
		return block(wait)
	}

	err := block(left)
	if !timedOut(err) {
		return err
	}
	if c.systemValue("max_statement_time").isTrue() {
		return errStatementTime
	}
	return errExecutionTime
}

// isHeld reports whether err means that the lock was not acquired in time.
func isHeld(err error) bool {
	apiErr := (*apierr.Error)(nil)
	return errors.As(err, &apiErr) && apiErr.Code == apierr.CodeHeld
}
