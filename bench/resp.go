package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
)

const releaseScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`

// respClient is a minimal lock client for the Redis protocol (RESP).
type respClient struct {
	// do returns the reply to a command as text, or "" for a nil reply.
	do         func(args ...string) (string, error)
	releaseSHA string
	closeConn  func()
}

func (c *respClient) lock(_ context.Context, name string) (held, error) {
	h := &respHeld{c, name, rand.Text()}
	for {
		reply, err := c.do("SET", name, h.value, "NX", "PX", "30000")
		if err != nil || reply != "" {
			return h, err
		}
		time.Sleep(pollInterval)
	}
}

func (c *respClient) close() { c.closeConn() }

type respHeld struct {
	c           *respClient
	name, value string
}

func (h *respHeld) unlock(context.Context) error {
	reply, err := h.c.do("EVALSHA", h.c.releaseSHA, "1", h.name, h.value)
	if err == nil && reply != "1" {
		err = fmt.Errorf("the release of %s returned %q", h.name, reply)
	}
	return err
}

// respConn is a connection on which the release script has been loaded.
type respConn struct {
	conn       net.Conn
	in         *bufio.Reader
	out        []byte
	releaseSHA string
}

// dialRESP connects to a node. The connection is closed when ctx is done.
func (s *service) dialRESP(ctx context.Context, node int) (*respConn, error) {
	dial := new(net.Dialer).DialContext
	if s.tls != nil {
		dial = (&tls.Dialer{Config: s.tls}).DialContext
	}
	conn, err := dial(ctx, "tcp", s.redis[node])
	if err != nil {
		return nil, err
	}
	c := &respConn{conn: conn, in: bufio.NewReader(conn)}
	context.AfterFunc(ctx, c.close)
	if s.accessToken != "" {
		_, err = c.do("AUTH", s.accessToken)
	}
	if err == nil {
		c.releaseSHA, err = c.do("SCRIPT", "LOAD", releaseScript)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// connectRESP gives each client its own connection to the node.
func connectRESP(s *service, node int) dialFunc {
	return func(ctx context.Context, _ int) (client, error) {
		c, err := s.dialRESP(ctx, node)
		if err != nil {
			return nil, err
		}
		return &respClient{do: c.do, releaseSHA: c.releaseSHA, closeConn: c.close}, nil
	}
}

func (c *respConn) close() { _ = c.conn.Close() }

func (c *respConn) do(args ...string) (string, error) {
	c.out = appendCommand(c.out[:0], args)
	if _, err := c.conn.Write(c.out); err != nil {
		return "", err
	}
	return c.readReply()
}

func appendCommand(b []byte, args []string) []byte {
	b = append(strconv.AppendInt(append(b, '*'), int64(len(args)), 10), "\r\n"...)
	for _, arg := range args {
		b = append(strconv.AppendInt(append(b, '$'), int64(len(arg)), 10), "\r\n"...)
		b = append(append(b, arg...), "\r\n"...)
	}
	return b
}

// readReply reads a reply that is not an array and whose value contains no line break.
func (c *respConn) readReply() (string, error) {
	line, err := c.in.ReadString('\n')
	switch {
	case err != nil:
		return "", err
	case line == "$-1\r\n":
		return "", nil
	case line[0] == '$':
		line, err = c.in.ReadString('\n')
		return strings.TrimSpace(line), err
	case line[0] == '-':
		return "", fmt.Errorf("the server replied %s", strings.TrimSpace(line))
	}
	return strings.TrimSpace(line[1:]), nil
}

// pipeline multiplexes many tasks over one connection, as ioredis, Lettuce and rueidis do. Each
// task has one command in flight. One goroutine writes all commands that are ready together, and
// another hands out the replies in order.
type pipeline struct {
	*respConn
	wake    chan struct{}       // tells the writer that there are commands
	pending chan chan respReply // one for each command in flight, in order
	done    chan struct{}

	mu sync.Mutex // guards respConn.out, and keeps pending in the same order
}

type respReply struct {
	text string
	err  error
}

// dialPipeline connects to a node. The pipeline supports up to compared tasks.
func (s *service) dialPipeline(ctx context.Context, node int) (*pipeline, error) {
	c, err := s.dialRESP(ctx, node)
	if err != nil {
		return nil, err
	}
	p := &pipeline{respConn: c, wake: make(chan struct{}, 1), pending: make(chan chan respReply, compared), done: make(chan struct{})}
	p.out = nil
	go p.writeCommands()
	go func() {
		for to := range p.pending {
			text, err := p.readReply()
			to <- respReply{text, err}
		}
	}()
	return p, nil
}

// close must be called after all tasks have finished.
func (p *pipeline) close() {
	close(p.done)
	close(p.pending)
	p.respConn.close()
}

// newTask is a dialFunc for clients that share the pipeline.
func (p *pipeline) newTask(context.Context, int) (client, error) {
	replies := make(chan respReply, 1)
	do := func(args ...string) (string, error) {
		p.mu.Lock()
		p.out = appendCommand(p.out, args)
		p.pending <- replies
		p.mu.Unlock()
		select {
		case p.wake <- struct{}{}:
		default:
		}
		r := <-replies
		return r.text, r.err
	}
	return &respClient{do: do, releaseSHA: p.releaseSHA, closeConn: func() {}}, nil
}

func (p *pipeline) writeCommands() {
	var batch []byte
	for {
		select {
		case <-p.wake:
		case <-p.done:
			return
		}
		runtime.Gosched() // let the other runnable tasks add their commands
		p.mu.Lock()
		batch, p.out = p.out, batch[:0]
		p.mu.Unlock()
		if len(batch) == 0 {
			continue
		}
		if _, err := p.conn.Write(batch); err != nil {
			p.respConn.close() // the pending commands now fail in readReply
			return
		}
	}
}
