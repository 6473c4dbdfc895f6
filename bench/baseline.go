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
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// The yardstick is the least that a lock server can be in Go: a goroutine for each connection, a mutex and a map. It keeps nothing, no lock expires,
// and it understands no more of HTTP and of Redis' protocol than the clients here send. What it takes on a machine says how fast that machine is,
// just then, for this work.
func yardstick() *System {
	return &System{
		Name: "a bare Go server", Kept: "no", Settings: "a goroutine for each connection, a mutex and a map; HTTP, but no deadlines, no log, no tokens ([yardstick.go](../bench/yardstick.go))",
		start: func(ctx context.Context, h *host) (*service, error) {
			s, err := startYardstick(h)
			if err != nil {
				return nil, err
			}
			return h.await(ctx, s)
		},
	}
}

// yardstickRedis is the same for clients of Redis.
func yardstickRedis() *System {
	return &System{
		Name: "a bare Go server as Redis", Kept: "no", Settings: "the same server in Redis' protocol; client as for Redis",
		start: func(ctx context.Context, h *host) (*service, error) {
			s, err := startYardstick(h)
			if err != nil {
				return nil, err
			}
			s.dial = dialRedis(s.redis...)
			return h.await(ctx, s)
		},
	}
}

// yardstickAt is set in the process that is the yardstick: the address that it serves.
const yardstickAt = "DOUBLEDUTCH_BENCH_YARDSTICK"

func startYardstick(h *host) (*service, error) {
	at, err := address()
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if err := h.start("", "env", yardstickAt+"="+at, self); err != nil {
		return nil, err
	}
	s := &service{version: runtime.Version(), at: "http://" + at, redis: []string{at}}
	s.dial = func(ctx context.Context, _ int) (client, error) { return dialSeed(ctx, s.at) }
	return s, nil
}

// becomeYardstick serves and does not return if this process is to be the yardstick.
func becomeYardstick() {
	at := os.Getenv(yardstickAt)
	if at == "" {
		return
	}
	fmt.Fprintln(os.Stderr, serveYardstick(at))
	os.Exit(1)
}

func serveYardstick(at string) error {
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

// serve answers the requests of a connection until it ends, or something comes that no client here sends.
func (t *table) serve(nc net.Conn) {
	defer func() { _ = nc.Close() }()
	in, words, answer := bufio.NewReader(nc), [][]byte(nil), []byte(nil)
	for {
		if _, err := in.Peek(1); err != nil {
			return
		}
		request, _ := in.Peek(in.Buffered())
		n := 0
		if request[0] == '*' {
			if words, n = redisWords(request, words[:0]); n > 0 {
				answer = t.redis(words, answer[:0])
			}
		} else if end := bytes.Index(request, []byte("\r\n\r\n")); end >= 0 {
			n, answer = end+4, t.http(request[:end], answer[:0])
		}
		if n == 0 { // the rest is still to come
			if _, err := in.Peek(len(request) + 1); err != nil {
				return
			}
			continue
		}
		_, _ = in.Discard(n)
		if _, err := nc.Write(answer); err != nil {
			return
		}
	}
}

// http answers GET /getLock/{name} and GET /releaseLock/{name}/{key}.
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

// redisWords reads a command of Redis' protocol, which takes the first n bytes of b; 0: it is not whole.
func redisWords(b []byte, words [][]byte) (_ [][]byte, n int) {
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
		return words, 0
	}
	for range count {
		size := number()
		if size < 0 || n+size+2 > len(b) {
			return words, 0
		}
		words = append(words, b[n:n+size])
		n += size + 2
	}
	return words, n
}

// redis answers SET with NX, and the scripts of bsm/redislock, which it tells apart by the number of their arguments.
func (t *table) redis(words [][]byte, out []byte) []byte {
	done := true
	switch string(bytes.ToUpper(words[0])) {
	case "HELLO":
		return append(out, "-ERR unknown command 'HELLO'\r\n"...)
	case "SET":
		done = t.try(string(words[1]), string(words[2]))
	case "EVALSHA", "EVAL":
		name, key := string(words[3]), string(words[4])
		switch len(words) {
		case 5:
			done = t.release(name, key)
		case 6:
			done = t.holds(name, key)
		default:
			if done = t.try(name, key); done {
				return append(out, "+OK\r\n"...)
			}
			return append(out, "$-1\r\n"...)
		}
		if done {
			return append(out, ":1\r\n"...)
		}
		return append(out, ":0\r\n"...)
	}
	if !done {
		return append(out, "$-1\r\n"...)
	}
	return append(out, "+OK\r\n"...)
}

// table holds the locks that are taken.
type table struct {
	mu    sync.Mutex // guards locks and what is in them
	locks map[string]*lock
}

// lock is one that somebody has.
type lock struct {
	key     string
	waiting []chan string
}

// try takes the lock under a key if it is free.
func (t *table) try(name, key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.locks[name] != nil {
		return false
	}
	t.locks[name] = &lock{key: key}
	return true
}

// holds tells whether the lock is taken under the key.
func (t *table) holds(name, key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.locks[name]
	return l != nil && l.key == key
}

// take returns the key of the lock when it is its caller's turn.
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

// release gives the lock to the next in the queue, or up.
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

// seedClient speaks the seed interface on one connection: to the yardstick, and to us where the two are compared.
type seedClient struct {
	conn *loadgen.Conn
	out  []byte
}

func dialSeed(ctx context.Context, at string) (client, error) {
	e, err := loadgen.NewEndpoint(at, nil)
	if err != nil {
		return nil, err
	}
	c, err := e.Dial(ctx, time.Minute)
	if err != nil {
		return nil, err
	}
	return &seedClient{conn: c}, nil
}

func (c *seedClient) get(parts ...string) (string, error) {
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

func (c *seedClient) lock(_ context.Context, name string) (held, error) {
	key, err := c.get("/getLock/", name, "?timeout=-1")
	return &seedHeld{c, name, key}, err
}

func (c *seedClient) close() { c.conn.Close() }

type seedHeld struct {
	c         *seedClient
	name, key string
}

func (h *seedHeld) unlock(context.Context) error {
	said, err := h.c.get("/releaseLock/", h.name, "/", h.key)
	if err == nil && said != "released" {
		err = errors.New("not released: " + said)
	}
	return err
}
