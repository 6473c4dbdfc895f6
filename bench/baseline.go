package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// The baseline is the cheapest lock server that Go allows: a goroutine per connection, a mutex and
// a map. It stores nothing, has no TTLs, and understands only the requests that the minimal clients
// send. It shows how much of DoubleDutch's CPU time any Go server would need on the same machine.

// baselineEnv makes this program act as the baseline server, at the address that it holds.
const baselineEnv = "DOUBLEDUTCH_BENCH_YARDSTICK"

func startBaseline(ctx context.Context, h *host) (*service, error) {
	at, err := address()
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if err := h.start("", "env", baselineEnv+"="+at, self); err != nil {
		return nil, err
	}
	s := &service{version: runtime.Version(), urls: []string{"http://" + at}, redis: []string{at}}
	s.dial = connectText(s, 0)
	return h.await(ctx, s)
}

// maybeServeBaseline runs the baseline server, and never returns, if baselineEnv is set.
func maybeServeBaseline() {
	at := os.Getenv(baselineEnv)
	if at == "" {
		return
	}
	fmt.Fprintln(os.Stderr, serveBaseline(at))
	os.Exit(1)
}

func serveBaseline(at string) error {
	l, err := net.Listen("tcp", at)
	if err != nil {
		return err
	}
	t := &table{locks: map[string]*lock{}}
	for {
		nc, err := l.Accept()
		if err != nil {
			return err
		}
		go t.serve(nc)
	}
}

// serve handles a connection until it closes.
func (t *table) serve(nc net.Conn) {
	defer func() { _ = nc.Close() }()
	in, args, response := bufio.NewReader(nc), [][]byte(nil), []byte(nil)
	for {
		if _, err := in.Peek(1); err != nil {
			return
		}
		request, _ := in.Peek(in.Buffered())
		n := 0
		if request[0] == '*' {
			if args, n = parseRESP(request, args[:0]); n > 0 {
				response = t.redis(args, response[:0])
			}
		} else if end := bytes.Index(request, []byte("\r\n\r\n")); end >= 0 {
			n, response = end+4, t.http(request[:end], response[:0])
		}
		if n == 0 { // the request is incomplete
			if _, err := in.Peek(len(request) + 1); err != nil {
				return
			}
			continue
		}
		_, _ = in.Discard(n)
		if _, err := nc.Write(response); err != nil {
			return
		}
	}
}

// http handles GET /getLock/{name} and GET /releaseLock/{name}/{key}.
func (t *table) http(request, out []byte) []byte {
	_, path, _ := bytes.Cut(request, []byte("/"))
	path, _, _ = bytes.Cut(path, []byte(" "))
	path, _, _ = bytes.Cut(path, []byte("?"))
	verb, rest, _ := bytes.Cut(path, []byte("/"))
	body := "false"
	if string(verb) == "getLock" {
		body = t.take(string(rest))
	} else if name, key, _ := bytes.Cut(rest, []byte("/")); t.release(string(name), string(key)) {
		body = "released"
	}
	out = append(out, "HTTP/1.1 200 OK\r\nContent-Length: "...)
	out = append(strconv.AppendInt(out, int64(len(body)), 10), "\r\n\r\n"...)
	return append(out, body...)
}

// parseRESP parses the command at the start of b. n is its size, or 0 if it is incomplete.
func parseRESP(b []byte, args [][]byte) (_ [][]byte, n int) {
	number := func() int {
		end := bytes.IndexByte(b[n:], '\n')
		if end < 1 {
			return -1
		}
		i, _ := strconv.Atoi(string(b[n+1 : n+end-1]))
		n += end + 1
		return i
	}
	count := number()
	if count < 0 {
		return args, 0
	}
	for range count {
		size := number()
		if size < 0 || n+size+2 > len(b) {
			return args, 0
		}
		args = append(args, b[n:n+size])
		n += size + 2
	}
	return args, n
}

// redis handles SET NX and the release script, and replies OK to all other commands.
func (t *table) redis(args [][]byte, out []byte) []byte {
	switch string(args[0]) {
	case "SET":
		if !t.try(string(args[1]), string(args[2])) {
			return append(out, "$-1\r\n"...)
		}
	case "EVALSHA":
		if t.release(string(args[3]), string(args[4])) {
			return append(out, ":1\r\n"...)
		}
		return append(out, ":0\r\n"...)
	}
	return append(out, "+OK\r\n"...)
}

// table holds the locks that are held.
type table struct {
	mu    sync.Mutex // guards locks and their fields
	locks map[string]*lock
}

// lock is a held lock and its queue.
type lock struct {
	key     string
	waiting []chan string
}

// try acquires the lock with the given lock key if it is free.
func (t *table) try(name, key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.locks[name] != nil {
		return false
	}
	t.locks[name] = &lock{key: key}
	return true
}

// take waits for the lock and returns its lock key.
func (t *table) take(name string) string {
	key := rand.Text() + "ABCDEF"
	t.mu.Lock()
	l := t.locks[name]
	if l == nil {
		t.locks[name] = &lock{key: key}
		t.mu.Unlock()
		return key
	}
	turn := make(chan string, 1)
	l.waiting = append(l.waiting, turn)
	t.mu.Unlock()
	return <-turn
}

// release passes the lock to the next waiter, or frees it.
func (t *table) release(name, key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.locks[name]
	if l == nil || l.key != key {
		return false
	}
	if len(l.waiting) == 0 {
		delete(t.locks, name)
		return true
	}
	l.key = rand.Text() + "ABCDEF"
	l.waiting[0] <- l.key
	l.waiting = l.waiting[1:]
	return true
}

// textClient uses the text API (/getLock) over one connection.
type textClient struct {
	conn *loadgen.Conn
	out  []byte
}

// connectText gives each client its own connection to the node's text API.
func connectText(s *service, node int) dialFunc {
	return func(ctx context.Context, _ int) (client, error) {
		conn, err := dialHTTP(ctx, s.urls[node])
		if err != nil {
			return nil, err
		}
		return &textClient{conn: conn}, nil
	}
}

func (c *textClient) get(parts ...string) (string, error) {
	c.out = append(c.out[:0], "GET "...)
	for _, p := range parts {
		c.out = append(c.out, p...)
	}
	a, err := c.conn.Do(append(c.out, " HTTP/1.1\r\nHost: localhost\r\n\r\n"...), true)
	if err == nil && a.Status != http.StatusOK {
		err = fmt.Errorf("%d %s", a.Status, a.Body)
	}
	return string(a.Body), err
}

func (c *textClient) lock(_ context.Context, name string) (held, error) {
	key, err := c.get("/getLock/", name, "?timeout=-1")
	return &textHeld{c, name, key}, err
}

func (c *textClient) close() { c.conn.Close() }

type textHeld struct {
	c         *textClient
	name, key string
}

func (h *textHeld) unlock(context.Context) error {
	body, err := h.c.get("/releaseLock/", h.name, "/", h.key)
	if err == nil && body != "released" {
		err = errors.New("release failed: " + body)
	}
	return err
}
