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
	frontend *Frontend
	svc      *service.Service
	conn     *service.Conn
	in       *bufio.Reader

	name, user        string
	certCaller        auth.Caller      // whom its certificate is for, if it has one
	loggedIn          bool             // it has shown a password since; certified counts only then
	topics            map[topic]func() // what ends each subscription
	subscribeRejected bool             // a subscription was refused
	transaction       transaction
	replyMode         replyMode
	own               own          // the newest
	text              []byte       // of the command, as it is put together
	flushNow          func() error // what sends the answers

	writeMu sync.Mutex // guards what follows
	out     []byte
	version int // of the protocol: 2 or 3

	messagesMu sync.Mutex           // guards what follows
	messages   map[message]struct{} // nil: no goroutine sends them
}

// Serve serves one connection until it ends.
func (f *Frontend) Serve(svc *service.Service, conn *service.Conn) {
	c := &client{frontend: f, svc: svc, conn: conn, in: bufio.NewReaderSize(conn, 4<<10), version: 2, topics: make(map[topic]func())}
	c.flushNow = func() error { return c.flush(false) }
	defer func() {
		for t := range c.topics {
			c.unsubscribe(t)
		}
	}()
	for c.flush(c.in.Buffered() > 0) == nil {
		if c.quick() {
			continue
		}
		args, err := readCommand(c.in)
		if bad := errProtocol(""); errors.As(err, &bad) {
			c.reply(errorReply("ERR Protocol error: " + bad))
			_ = c.flush(false)
			c.drain()
			return
		}
		if err == errTooLong {
			c.transaction.aborted = c.transaction.open
			c.reply(errTooLong)
			continue
		}
		if err != nil {
			_ = c.flush(false)
			return
		}
		if len(args) > 0 && !c.serve(strings.ToUpper(args[0]), args[1:]) {
			return
		}
	}
}

// drain reads what the client still sends: if the connection closed before, the last answer would be lost.
func (c *client) drain() {
	_ = c.conn.SetReadDeadline(time.Now().Add(time.Second))
	_, _ = io.CopyN(io.Discard, c.in, 1<<20)
}

// serve answers one command, and tells whether the client stays.
func (c *client) serve(name string, args []string) bool {
	if name == "POST" || name == "HOST:" {
		return false // a browser: a page of another site has sent it here with commands
	}
	start := time.Now()
	if c.replyMode == replySkipNext {
		c.replyMode = replySkip
	}
	label := strings.ToLower(name)
	s, err := lookupCommand(name, args)
	if s.run == nil {
		label = "other"
	}
	if refused := c.admit(name, label); refused != nil {
		err = refused
	}
	var reply any
	var grants []*command.Acquire
	if c.transaction.open && (err != nil || s.scope != immediate) {
		reply, err = c.queue(s, args, err)
		c.transaction.aborted = c.transaction.aborted || err != nil
	} else if err == nil {
		reply, grants, err = c.transact(s, args)
	}
	if c.transaction.over {
		c.transaction = transaction{}
	}
	if errors.Is(err, apierr.ErrGone) || errors.Is(err, io.EOF) {
		_ = c.flush(false)
		return false
	}
	if err != nil {
		reply = toErrorReply(err)
	}
	if len(grants) > 0 {
		_ = c.deliver(grants, reply)
	} else if reply != noReply {
		c.reply(reply)
	}
	if c.replyMode == replySkip {
		c.replyMode = replyOn
	}
	c.conn.Observe(label, start, metricsError(err))
	return true
}

// transact runs a command, and again whenever one of its keys has changed in between.
func (c *client) transact(s spec, args []string) (any, []*command.Acquire, error) {
	for range maxRuns {
		t := &tx{c: c, keys: make(map[string]*key)}
		reply, err := s.run(t, args)
		if err == nil {
			err = t.commit()
		}
		if err == errChanged {
			continue
		}
		if err == nil {
			if later, taken := c.stand(s, args, t); taken != nil {
				return later, []*command.Acquire{taken}, nil
			}
		}
		return reply, t.grants, err
	}
	return nil, nil, errorReply("BUSY the keys of this command change all the time; try again")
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
		return errorReply("ERR Can't execute '" + label + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	}
	return nil
}

// noReply is the answer of a command that has already written its answer.
var noReply = any(status(""))

// reply writes the answer to the present command.
func (c *client) reply(a any) {
	if c.replyMode == replyOn {
		c.write(a)
	}
}

func (c *client) write(a any) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.out = appendReply(c.out, a, c.version)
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
	if c.replyMode != replyOn {
		return nil
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.out = appendReply(c.out, a, c.version)
	return c.flushLocked()
}

// flush sends the answers. If the client has sent more commands already, they go together, unless they are many.
func (c *client) flush(more bool) error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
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

// setProtocol changes the version of the protocol.
func (c *client) setProtocol(version int) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.version = version
}

// toErrorReply turns an error into one of Redis.
func toErrorReply(err error) errorReply {
	if f := errorReply(""); errors.As(err, &f) {
		return f
	}
	r := apierr.From(err)
	switch r.Code {
	case apierr.CodeUnauthorized:
		return errorReply("NOAUTH Authentication required. " + r.Detail)
	case apierr.CodeForbidden:
		return errorReply("NOPERM " + r.Detail)
	case apierr.CodeUnavailable: // Redis says the same while it starts, and libraries then try again
		return errorReply("LOADING " + r.Detail)
	}
	return errorReply("ERR " + r.Detail)
}

// metricsError is the name of an error in the metrics.
func metricsError(err error) error {
	if f := errorReply(""); errors.As(err, &f) {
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
	if !isPlainText(owner) {
		owner = quote(owner)
	}
	return strings.ToValidUTF8(owner[:min(len(owner), maxOwner)], "")
}

// successor is owner for a client that takes a lock from its holder. It differs from the owners of all others in the queue.
func (c *client) successor() string {
	return cmp.Or(c.owner(), "client") + " at " + c.conn.RemoteAddr().String()
}
