package main

import (
	"context"
	"database/sql"
	"errors"
	"time"

	_ "github.com/go-sql-driver/mysql"
)

var mysqlClient = client{"github.com/go-sql-driver/mysql", []operation{
	{"lock", func(address string) {
		mine, other := connect(address), connect(address)
		defer mine.end()
		defer other.end()
		that(mine.query("GET_LOCK('go:lock', 0)") == 1, "a free lock is granted")
		that(other.query("GET_LOCK('go:lock', 0)") == 0, "a held lock is not granted")
		that(mine.query("RELEASE_LOCK('go:lock')") == 1, "it is released")
	}},
	{"prepared statements", func(address string) {
		mine := connect(address)
		defer mine.end()
		that(mine.query("GET_LOCK(?, ?)", "go:prepared", 0) == 1, "a free lock is granted")
		that(mine.query("IS_USED_LOCK(?) = CONNECTION_ID()", "go:prepared") == 1, "it is held")
		that(mine.query("RELEASE_LOCK(?)", "go:prepared") == 1, "it is released")
	}},
	{"wait", func(address string) {
		mine, other := connect(address), connect(address)
		defer mine.end()
		defer other.end()
		that(mine.query("GET_LOCK('go:wait', 0)") == 1, "a free lock is granted")
		soon(func() { mine.query("RELEASE_LOCK('go:wait')") })
		that(other.query("GET_LOCK('go:wait', 60)") == 1, "a waiter gets the lock")
	}},
	{"a cancelled context leaves the queue", func(address string) {
		mine, other, third := connect(address), connect(address), connect(address)
		defer mine.end()
		defer third.end()
		that(mine.query("GET_LOCK('go:cancel', 0)") == 1, "a free lock is granted")
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		err := other.QueryRowContext(ctx, "SELECT GET_LOCK('go:cancel', 600)").Scan(new(int64))
		that(errors.Is(err, context.DeadlineExceeded), "the wait ends with the context")
		that(mine.query("RELEASE_LOCK('go:cancel')") == 1, "it is released")
		that(third.query("GET_LOCK('go:cancel', 60)") == 1, "the next waiter gets the lock")
	}},
	{"end of connection", func(address string) {
		mine, other := connect(address), connect(address)
		defer other.end()
		that(mine.query("GET_LOCK('go:end', 0)") == 1, "a free lock is granted")
		mine.end()
		that(other.query("GET_LOCK('go:end', 60)") == 1, "closing the connection releases the lock")
	}},
}}

// connection is a dedicated connection, which GET_LOCK requires.
type connection struct {
	*sql.Conn
	pool *sql.DB
}

func connect(address string) connection {
	pool, err := sql.Open("mysql", "worker@tcp("+address+")/")
	must(err)
	c, err := pool.Conn(context.Background())
	must(err)
	return connection{c, pool}
}

func (c connection) end() {
	_ = c.Close()
	_ = c.pool.Close()
}

// query returns the value of an expression, using a prepared statement if there are arguments.
func (c connection) query(expression string, arguments ...any) (n int64) {
	must(c.QueryRowContext(context.Background(), "SELECT "+expression, arguments...).Scan(&n))
	return n
}
