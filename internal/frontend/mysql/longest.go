package mysql

import (
	"errors"
	"regexp"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// Time limits of statements: max_execution_time, which counts for SELECT, max_statement_time of MariaDB, or a hint in the statement.

var (
	errExecutionTime = fail(3024, "HY000", "Query execution was interrupted, maximum statement execution time exceeded")
	errStatementTime = fail(1969, "70100", "Query execution was interrupted (max_statement_time exceeded)")
)

var hinted = regexp.MustCompile(`(?is)^\s*/\*\+.*?\bMAX_EXECUTION_TIME\s*\(\s*([0-9]{1,10})\s*\).*?\*/`)

// hint returns what /*+ MAX_EXECUTION_TIME(n) */ behind the first word says, or null.
func (p *parser) hint(first token) (value, error) {
	m := hinted.FindStringSubmatch(p.s[first.end:p.peek().start])
	if m == nil {
		return value{}, nil
	}
	v, _, err := parseNumber(m[1])
	return v, err
}

// lastMoment returns when a statement that begins now has to end, or the zero time.
func (c *client) lastMoment(st *statement) time.Time {
	longest := time.Duration(c.systemValue("max_statement_time").real() * float64(time.Second))
	if st.reads {
		v := st.longest
		if v.kind == null {
			v = c.systemValue("max_execution_time")
		}
		if d := time.Duration(v.real()) * time.Millisecond; d > 0 && (longest == 0 || d < longest) {
			longest = d
		}
	}
	if longest == 0 {
		return time.Time{}
	}
	return c.started.Add(longest)
}

// bounded calls f with the time that it may wait; negative: without end. That is wait, or less if the statement has to end before. over
// tells whether an error of f means that this time has run out.
func (c *client) bounded(wait time.Duration, f func(wait time.Duration) error, over func(error) bool) error {
	if c.until.IsZero() {
		return f(wait)
	}
	left := max(0, time.Until(c.until))
	if wait >= 0 && wait <= left {
		return f(wait)
	}
	err := f(left)
	if !over(err) {
		return err
	}
	if c.systemValue("max_statement_time").isTrue() {
		return errStatementTime
	}
	return errExecutionTime
}

// isHeld reports whether err says that a lock was not to be had in time.
func isHeld(err error) bool {
	r := (*apierr.Error)(nil)
	return errors.As(err, &r) && r.Code == apierr.CodeHeld
}
