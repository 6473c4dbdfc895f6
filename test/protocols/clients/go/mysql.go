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
		that(mine.ask("GET_LOCK('go:lock', 0)") == 1, "a free lock is granted")
		that(other.ask("GET_LOCK('go:lock', 0)") == 0, "a held one is not")
		that(mine.ask("RELEASE_LOCK('go:lock')") == 1, "it is released")
	}},
	{"prepared statements", func(address string) {
		mine := connect(address)
		defer mine.end()
		that(mine.ask("GET_LOCK(?, ?)", "go:prepared", 0) == 1, "a free lock is granted")
		that(mine.ask("IS_USED_LOCK(?) = CONNECTION_ID()", "go:prepared") == 1, "it is held")
		that(mine.ask("RELEASE_LOCK(?)", "go:prepared") == 1, "it is released")
	}},
	{"wait", func(address string) {
		mine, other := connect(address), connect(address)
		defer mine.end()
		defer other.end()
		that(mine.ask("GET_LOCK('go:wait', 0)") == 1, "a free lock is granted")
		soon(func() { mine.ask("RELEASE_LOCK('go:wait')") })
		that(other.ask("GET_LOCK('go:wait', 60)") == 1, "a client that waits gets it")
	}},
	{"a cancelled context gives up the place", func(address string) {
		mine, other, third := connect(address), connect(address), connect(address)
		defer mine.end()
		defer third.end()
		that(mine.ask("GET_LOCK('go:cancel', 0)") == 1, "a free lock is granted")
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		err := other.QueryRowContext(ctx, "SELECT GET_LOCK('go:cancel', 600)").Scan(new(int64))
		that(errors.Is(err, context.DeadlineExceeded), "the wait ends with the context")
		that(mine.ask("RELEASE_LOCK('go:cancel')") == 1, "it is released")
		that(third.ask("GET_LOCK('go:cancel', 60)") == 1, "the next gets it")
	}},
	{"end of connection", func(address string) {
		mine, other := connect(address), connect(address)
		defer other.end()
		that(mine.ask("GET_LOCK('go:end', 0)") == 1, "a free lock is granted")
		mine.end()
		that(other.ask("GET_LOCK('go:end', 60)") == 1, "its end releases the lock")
	}},
}}

// connection is one connection, as a program needs it for GET_LOCK.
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

// ask returns the number that an expression is, which is prepared if it has arguments.
func (c connection) ask(expression string, arguments ...any) (n int64) {
	must(c.QueryRowContext(context.Background(), "SELECT "+expression, arguments...).Scan(&n))
	return n
}
