package redis

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// client is one connection.
type client struct {
	door *Frontend
	svc  *service.Service
	conn *service.Conn
	in   *bufio.Reader

	name, user  string
	certified   auth.Caller      // whom its certificate is for, if it has one
	proved      bool             // it has shown a password since; certified counts only then
	topics      map[topic]func() // what ends each subscription
	turnedAway  bool             // a subscription was refused
	transaction transaction
	replies     replies
	own         own          // the newest
	text        []byte       // of the command, as it is put together
	flushNow    func() error // what sends the answers

	writing sync.Mutex // guards what follows
	out     []byte
	version int // of the protocol: 2 or 3

	hearing sync.Mutex        // guards what follows
	unheard map[news]struct{} // nil: no goroutine sends them
}

// Serve serves one connection until it ends.
func (d *Frontend) Serve(at *service.Service, conn *service.Conn) {
	c := &client{door: d, svc: at, conn: conn, in: bufio.NewReaderSize(conn, 4<<10), version: 2, topics: make(map[topic]func())}
	c.flushNow = func() error { return c.flush(false) }
	defer func() {
		for t := range c.topics {
			c.drop(t)
		}
	}()
	for c.flush(c.in.Buffered() > 0) == nil {
		if c.quick() {
			continue
		}
		words, err := readCommand(c.in)
		if bad := errProtocol(""); errors.As(err, &bad) {
			c.answer(fault("ERR Protocol error: " + bad))
			_ = c.flush(false)
			c.sweep()
			return
		}
		if err == errTooLong {
			c.transaction.spoilt = c.transaction.open
			c.answer(errTooLong)
			continue
		}
		if err != nil {
			_ = c.flush(false)
			return
		}
		if len(words) > 0 && !c.serve(strings.ToUpper(words[0]), words[1:]) {
			return
		}
	}
}

// sweep reads what the client still sends: if the connection closed before, the last answer would be lost.
func (c *client) sweep() {
	_ = c.conn.SetReadDeadline(time.Now().Add(time.Second))
	_, _ = io.CopyN(io.Discard, c.in, 1<<20)
}

// serve answers one command, and tells whether the client stays.
func (c *client) serve(name string, words []string) bool {
	if name == "POST" || name == "HOST:" {
		return false // a browser: a page of another site has sent it here with commands
	}
	start := time.Now()
	if c.replies == skipNext {
		c.replies = skipThis
	}
	label := strings.ToLower(name)
	s, err := find(name, words)
	if s.run == nil {
		label = "other"
	}
	if refused := c.admit(name, label); refused != nil {
		err = refused
	}
	var answer any
	var grants []*command.Acquire
	if c.transaction.open && (err != nil || s.place != immediate) {
		answer, err = c.queue(s, words, err)
		c.transaction.spoilt = c.transaction.spoilt || err != nil
	} else if err == nil {
		answer, grants, err = c.transact(s, words)
	}
	if c.transaction.over {
		c.transaction = transaction{}
	}
	if errors.Is(err, apierr.ErrGone) || errors.Is(err, io.EOF) {
		_ = c.flush(false)
		return false
	}
	if err != nil {
		answer = asFault(err)
	}
	if len(grants) > 0 {
		_ = c.deliver(grants, answer)
	} else if answer != silence {
		c.answer(answer)
	}
	if c.replies == skipThis {
		c.replies = loud
	}
	c.conn.Observe(label, start, counted(err))
	return true
}

// transact runs a command, and again whenever one of its keys has changed in between.
func (c *client) transact(s spec, words []string) (any, []*command.Acquire, error) {
	for range maxRuns {
		t := &tx{c: c, keys: make(map[string]*key)}
		answer, err := s.run(t, words)
		if err == nil {
			err = t.commit()
		}
		if err == errChanged {
			continue
		}
		if err == nil {
			if later, taken := c.stand(s, words, t); taken != nil {
				return later, []*command.Acquire{taken}, nil
			}
		}
		return answer, t.grants, err
	}
	return nil, nil, fault("BUSY the keys of this command change all the time; try again")
}

// admit refuses commands that have to wait until the client has logged in, or has ended its subscriptions.
func (c *client) admit(name, label string) error {
	switch name {
	case "AUTH", "HELLO", "QUIT", "RESET":
		return nil
	}
	if err := c.svc.Admit(c.conn.Caller()); err != nil {
		return err
	}
	switch name {
	case "SUBSCRIBE", "UNSUBSCRIBE", "PSUBSCRIBE", "PUNSUBSCRIBE", "PING":
		return nil
	}
	if len(c.topics) > 0 && c.version == 2 {
		return fault("ERR Can't execute '" + label + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	}
	return nil
}

// silence is the answer of a command that has already written its answer.
var silence = any(status(""))

// answer writes the answer to the present command.
func (c *client) answer(a any) {
	if c.replies == loud {
		c.write(a)
	}
}

func (c *client) write(a any) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.out = appendAnswer(c.out, a, c.version)
}

// deliver sends the answer of a command by which the client got these holds. It takes back holds if the answer cannot have arrived.
func (c *client) deliver(grants []*command.Acquire, a any) (err error) {
	if len(grants) > 0 {
		c.svc.Deliver(c.conn, grants[0], grantPolicy, func() error {
			err = c.deliver(grants[1:], a)
			return err
		})
		return err
	}
	if c.replies != loud {
		return nil
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	c.out = appendAnswer(c.out, a, c.version)
	return c.flushLocked()
}

// flush sends the answers. If the client has sent more commands already, they go together, unless they are many.
func (c *client) flush(more bool) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	if len(c.out) == 0 || more && len(c.out) < maxTogether {
		return nil
	}
	return c.flushLocked()
}

func (c *client) flushLocked() error {
	_, err := c.conn.Write(c.out)
	if c.out = c.out[:0]; cap(c.out) > 64<<10 {
		c.out = nil
	}
	return err
}

// speak changes the version of the protocol.
func (c *client) speak(version int) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.version = version
}

// asFault turns an error into one of Redis.
func asFault(err error) fault {
	if f := fault(""); errors.As(err, &f) {
		return f
	}
	r := apierr.From(err)
	switch r.Code {
	case apierr.CodeUnauthorized:
		return fault("NOAUTH Authentication required. " + r.Detail)
	case apierr.CodeForbidden:
		return fault("NOPERM " + r.Detail)
	case apierr.CodeUnavailable: // Redis says the same while it starts, and libraries then try again
		return fault("LOADING " + r.Detail)
	}
	return fault("ERR " + r.Detail)
}

// counted is the name of an error in the metrics.
func counted(err error) error {
	if f := fault(""); errors.As(err, &f) {
		return apierr.New(apierr.CodeInvalidRequest, string(f))
	}
	return err
}

// owner is the owner of the client's locks in listings.
func (c *client) owner() string {
	owner := c.name
	if owner == "" {
		owner = c.user
	}
	if !plainText(owner) {
		owner = quote(owner)
	}
	return strings.ToValidUTF8(owner[:min(len(owner), maxOwner)], "")
}

// successor is owner for a client that takes a lock from its holder. It differs from the owners of all others in the queue.
func (c *client) successor() string {
	return cmp.Or(c.owner(), "client") + " at " + c.conn.RemoteAddr().String()
}
