package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

// What a lock costs beside Redis. Both get the plainest clients that there can be, so that the servers differ and nothing else: a SET with NX and the
// usual script in Redis' protocol, two GETs in HTTP.

const (
	plainRedis       = "Redis"
	plainRedisSynced = "Redis with a sync for each write"
)

// comparison is one line of the table. server and beside are names of plainSystems.
type comparison struct {
	what, server, beside string
	targets              [2]float64 // with compared clients, and with one; 0: there is none
}

var comparisons = []comparison{
	{"Redis' protocol, volatile", "volatile, as Redis", plainRedis, [2]float64{1.7, 1.2}},
	{"HTTP, volatile", "volatile", plainRedis, [2]float64{1.9, 1.2}},
	{"Redis' protocol, durable", "durable, as Redis", plainRedisSynced, [2]float64{1.8, 0}},
	{"HTTP, durable", "durable", plainRedisSynced, [2]float64{1.7, 0}},
	{"a bare Go server, Redis' protocol", "bare, as Redis", plainRedis, [2]float64{}},
	{"a bare Go server, HTTP", "bare", plainRedis, [2]float64{}},
}

// What one client of a durable server waits for, in syncs of the disk, and how many pairs the Go client does for each one by plain HTTP.
const pairTarget, handoffTarget, goTarget = 1.2, 1.6, 0.8

const plainGo = "durable, Go client"

// plainSystems are the servers of the comparisons, with their plain clients.
func plainSystems() []*System {
	ours := func(flags ...string) func(context.Context, *host) (*service, error) {
		return func(ctx context.Context, h *host) (*service, error) { return startDoubledutch(ctx, h, 1, flags...) }
	}
	bare := func(_ context.Context, h *host) (*service, error) { return startBaseline(h) }
	redis := func(flags ...string) func(context.Context, *host) (*service, error) {
		return func(ctx context.Context, h *host) (*service, error) { return startRedis(ctx, h, flags...) }
	}
	return []*System{
		plain(plainRedis, true, redis("--appendonly", "no")), plain("bare, as Redis", true, bare), plain("bare", false, bare),
		plain("volatile, as Redis", true, ours("--volatile")), plain("volatile", false, ours("--volatile")),
		plain(plainRedisSynced, true, redis("--appendonly", "yes", "--appendfsync", "always")),
		plain("durable, as Redis", true, ours()), plain("durable", false, ours()),
		{Name: plainGo, start: doubledutchGoClient().start},
	}
}

// plain is a system that is asked by plain clients.
func plain(name string, asRedis bool, start func(context.Context, *host) (*service, error)) *System {
	return &System{Name: name, start: func(ctx context.Context, h *host) (*service, error) {
		s, err := start(ctx, h)
		if err != nil {
			return nil, err
		}
		s.dial = func(ctx context.Context, _ int) (client, error) {
			if asRedis {
				return dialWords(ctx, s.redis[0])
			}
			return dialText(ctx, s.at)
		}
		return h.await(ctx, s)
	}}
}

// measurePlain gives every plain system its turns.
func measurePlain(ctx context.Context, o *options, r *results, shared string) error {
	r.Plain, r.PlainSyncs, r.PlainDate = nil, nil, time.Now().UTC().Format(time.DateOnly)
	for _, s := range plainSystems() {
		if !wanted(s, o.only) {
			continue
		}
		r.Plain = append(r.Plain, &systemResult{System: s})
	}
	few := *o
	few.clients = []int{1, compared}
	for round := range o.rounds {
		for _, s := range r.Plain {
			if ctx.Err() != nil {
				return errors.New("interrupted")
			}
			fmt.Fprintf(os.Stderr, "plain clients, round %d of %d  %s\n", round+1, o.rounds, s.Name)
			r.PlainSyncs = append(r.PlainSyncs, syncTime(shared))
			s.noteFailure(s.turn(ctx, &few, shared, func(ctx context.Context, b *bench) error { return s.speed(ctx, &few, b) }))
		}
	}
	return nil
}

// plain returns what was measured of a plain system; nil: nothing.
func (r *results) plain(name string) *systemResult {
	for _, s := range r.Plain {
		if s.Name == name {
			return s
		}
	}
	return nil
}

func (r *results) plainTable(p printer) {
	if len(r.Plain) == 0 {
		return
	}
	p("**The price of a lock**: server CPU for an acquire and a release, as a multiple of what Redis takes in the same run. All servers get the same plain")
	p("clients. *Durable* is compared with a Redis that syncs each write. Measured on %s.\n", r.PlainDate)
	p("| | with %d clients (target) | with one (target) |", compared)
	p("|---|---|---|")
	for _, c := range comparisons {
		var cells [2]string
		for i, clients := range []int{compared, 1} {
			cells[i] = withTarget(r.multiple(c, clients), c.targets[i])
		}
		p("| %s | %s | %s |", c.what, cells[0], cells[1])
	}
	p("")
	sync := median(r.PlainSyncs)
	durable := r.plain("durable")
	if durable == nil || sync == 0 {
		return
	}
	if one, h := durable.cycles(1), durable.handoff(); one != nil && one.PerSecond > 0 && h != nil {
		p("One client of a durable server: a pair takes %s times as long as two bare appends with their syncs. A hand-off takes (p50) %s times as long as one.\n",
			withTarget(1e6/one.PerSecond/(2*sync), pairTarget), withTarget(h.P50*1000/sync, handoffTarget))
	}
	if byGo := r.plain(plainGo); byGo != nil && byGo.cycles(compared) != nil && durable.cycles(compared) != nil {
		p("%d users of the Go client do %s times as many pairs a second as plain HTTP, with the clients on the same two cores as the server.\n", compared,
			withTarget(byGo.cycles(compared).PerSecond/durable.cycles(compared).PerSecond, goTarget))
	}
}

// multiple is how much more CPU one server takes than the other; 0: that is not known.
func (r *results) multiple(c comparison, clients int) float64 {
	a, b := r.plain(c.server), r.plain(c.beside)
	if a == nil || b == nil || a.cycles(clients) == nil || b.cycles(clients) == nil || b.cycles(clients).ServerCPU == 0 {
		return 0
	}
	return a.cycles(clients).ServerCPU / b.cycles(clients).ServerCPU
}

func withTarget(n, target float64) string {
	switch {
	case n == 0:
		return "-"
	case target == 0:
		return fmt.Sprintf("%.1f", n)
	}
	return fmt.Sprintf("%.1f (%.1f)", n, target)
}

// wordsClient speaks Redis' protocol on one connection.
type wordsClient struct {
	conn    net.Conn
	in      *bufio.Reader
	out     []byte
	release string // the script, as the server calls it
}

const releaseScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`

func dialWords(ctx context.Context, at string) (client, error) {
	nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", at)
	if err != nil {
		return nil, err
	}
	c := &wordsClient{conn: nc, in: bufio.NewReader(nc)}
	if c.release, err = c.do("SCRIPT", "LOAD", releaseScript); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return c, nil
}

// do returns the answer to a command: a text, a number, or "" for none.
func (c *wordsClient) do(args ...string) (string, error) {
	c.out = append(strconv.AppendInt(append(c.out[:0], '*'), int64(len(args)), 10), "\r\n"...)
	for _, w := range args {
		c.out = append(strconv.AppendInt(append(c.out, '$'), int64(len(w)), 10), "\r\n"...)
		c.out = append(append(c.out, w...), "\r\n"...)
	}
	if _, err := c.conn.Write(c.out); err != nil {
		return "", err
	}
	line, err := c.in.ReadString('\n')
	if err != nil {
		return "", err
	}
	switch line = strings.TrimSpace(line); {
	case line == "$-1":
		return "", nil
	case line[0] == '$':
		line, err = c.in.ReadString('\n')
		return strings.TrimSpace(line), err
	case line[0] == '-':
		return "", fmt.Errorf("refused: %s", line)
	}
	return line[1:], nil
}

func (c *wordsClient) lock(_ context.Context, name string) (held, error) {
	h := &wordsHeld{c, name, rand.Text()}
	for {
		body, err := c.do("SET", name, h.key, "NX", "PX", "30000")
		if err != nil || body != "" {
			return h, err
		}
		time.Sleep(pollInterval)
	}
}

func (c *wordsClient) close() { _ = c.conn.Close() }

type wordsHeld struct {
	c         *wordsClient
	name, key string
}

func (h *wordsHeld) unlock(context.Context) error {
	body, err := h.c.do("EVALSHA", h.c.release, "1", h.name, h.key)
	if err == nil && body != "1" {
		err = fmt.Errorf("not released: %q", body)
	}
	return err
}
