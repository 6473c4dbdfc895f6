//go:build linux && torture

package torture

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// redisReply is a RESP2 reply in a form that is easy to compare: "+OK", ":1", "-ERR …", "$value",
// nilReply, or the elements of an array as "[+OK :1]".
type redisReply string

const nilReply redisReply = "nil"

// failed reports whether the reply is an error, or an array whose first element is one. The
// checkers assume that a failed command may or may not have taken effect.
func (r redisReply) failed() bool { return strings.HasPrefix(strings.TrimPrefix(string(r), "["), "-") }

// redisConn is a Redis connection that many goroutines share, as in ioredis or Lettuce. It matches
// replies to commands by their order alone. After any I/O error, all its commands fail.
type redisConn struct {
	conn net.Conn
	node string
	// delay is how long commands are collected before they are written together.
	delay time.Duration
	// pipelined counts the commands that shared a write with others.
	pipelined *atomic.Int64

	mu       sync.Mutex // guards the fields below, and orders the writes
	out      []byte
	buffered int               // commands in out
	pending  []chan redisReply // in the order of their commands
	err      error
}

func dialRedis(node, addr string, delay time.Duration, pipelined *atomic.Int64) (*redisConn, error) {
	conn, err := net.DialTimeout("tcp", addr, dialTimeout)
	if err != nil {
		return nil, err
	}
	c := &redisConn{conn: conn, node: node, delay: delay, pipelined: pipelined}
	go c.readReplies()
	return c, nil
}

// do sends a command and returns its reply. An I/O error or a timeout becomes an error reply.
func (c *redisConn) do(args ...string) redisReply {
	reply := make(chan redisReply, 1)
	c.mu.Lock()
	if c.err != nil {
		defer c.mu.Unlock()
		return redisReply("-" + c.err.Error())
	}
	c.out = fmt.Appendf(c.out, "*%d\r\n", len(args))
	for _, arg := range args {
		c.out = fmt.Appendf(c.out, "$%d\r\n%s\r\n", len(arg), arg)
	}
	c.pending = append(c.pending, reply)
	if c.buffered++; c.buffered == 1 {
		time.AfterFunc(c.delay, c.flush)
	}
	c.mu.Unlock()
	timeout := time.AfterFunc(responseTimeout, func() { c.close(errNoResponse) })
	defer timeout.Stop()
	return <-reply
}

func (c *redisConn) flush() {
	c.mu.Lock()
	if c.buffered > 1 {
		c.pipelined.Add(int64(c.buffered))
	}
	_, err := c.conn.Write(c.out)
	c.out, c.buffered = c.out[:0], 0
	c.mu.Unlock()
	if err != nil {
		c.close(err)
	}
}

func (c *redisConn) readReplies() {
	for in := bufio.NewReader(c.conn); ; {
		reply, err := readRedisReply(in)
		if err != nil {
			c.close(err)
			return
		}
		c.mu.Lock()
		if len(c.pending) > 0 {
			c.pending[0] <- reply
			c.pending = c.pending[1:]
		}
		c.mu.Unlock()
	}
}

// close closes the connection and fails its pending commands with err.
func (c *redisConn) close(err error) {
	_ = c.conn.Close() // first, to interrupt a write that holds mu
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, reply := range c.pending {
		reply <- redisReply("-" + err.Error())
	}
	c.pending, c.err = nil, err
}

func (c *redisConn) closed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err != nil
}

func readRedisReply(in *bufio.Reader) (redisReply, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return "", err
	}
	line = strings.TrimSuffix(line, "\r\n")
	if !strings.HasPrefix(line, "$") && !strings.HasPrefix(line, "*") {
		return redisReply(line), nil
	}
	n, err := strconv.Atoi(line[1:])
	if err != nil || n < 0 {
		return nilReply, err
	}
	if line[0] == '$' {
		value := make([]byte, n+len("\r\n"))
		_, err := io.ReadFull(in, value)
		return redisReply("$" + string(value[:n])), err
	}
	elements := make([]redisReply, n)
	for i := range elements {
		if elements[i], err = readRedisReply(in); err != nil {
			return "", err
		}
	}
	return redisReply(fmt.Sprint(elements)), nil
}

// redisClient keeps one connection, and replaces it with one to a random node when it breaks. It
// never resends a command. It is safe for concurrent use.
type redisClient struct {
	dial func() (*redisConn, error)

	mu   sync.Mutex // guards conn; held while dialling
	conn *redisConn
}

// connect returns the current connection, or nil if a new one is needed and cannot be established.
func (c *redisClient) connect() *redisConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == nil || c.conn.closed() {
		c.conn, _ = c.dial() // nodes are often down
	}
	return c.conn
}

func (c *redisClient) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != nil {
		c.conn.close(errors.New("the client was closed"))
	}
}
