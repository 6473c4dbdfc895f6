package mysql

import "time"

// Functions of the time, in the zone of the connection.

// clock is a function that returns a time. Its optional argument says how many digits of a second to show.
func clock(layout string, read func(c *client) time.Time) builtin {
	return builtin{0, 1, date, func(a []expression) expression {
		return expression{kind: date, eval: func(c *client) (value, error) {
			digits := int64(0)
			if len(a) > 0 {
				v, err := a[0].eval(c)
				if err != nil {
					return v, err
				}
				if digits = v.whole(); digits < 0 || digits > 6 {
					return v, fail(1426, "42000", "Too-big precision %d specified. Maximum is 6.", digits)
				}
			}
			s := read(c).Format(layout + ".000000")
			if digits == 0 {
				digits = -1 // no point
			}
			return value{kind: date, s: s[:len(layout)+1+int(digits)]}, nil
		}}
	}}
}

// begun is when the statement began: NOW() is the same everywhere in a statement.
func begun(c *client) time.Time { return c.started.In(c.zone) }

func begunUTC(c *client) time.Time { return c.started.UTC() }

func present(c *client) time.Time { return time.Now().In(c.zone) }
