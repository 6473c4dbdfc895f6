package plainclients

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

const (
	// ttl outlasts every test.
	ttl = time.Hour
	// hangTimeout is a deadline that only a hung server misses.
	hangTimeout = time.Minute
)

// client sends one request at a time, and sends none twice.
type client interface {
	// acquire returns what release needs, or "" if the lock is held.
	acquire(lock string) (key string, err error)
	release(lock, key string) (released bool, err error)
	close()
}

type textClient struct {
	address string
	http    *http.Client
}

func newTextClient(address string) *textClient {
	return &textClient{address: address, http: &http.Client{Timeout: hangTimeout, Transport: &http.Transport{}}}
}

func (c *textClient) acquire(lock string) (string, error) {
	key, err := c.get(fmt.Sprintf("/getLock/%s/%.0f", lock, ttl.Seconds()))
	if key == "false" {
		key = ""
	}
	return key, err
}

func (c *textClient) release(lock, key string) (bool, error) {
	body, err := c.get("/releaseLock/" + lock + "/" + key)
	return body == "released", err
}

func (c *textClient) close() { c.http.CloseIdleConnections() }

func (c *textClient) get(path string) (string, error) {
	resp, err := c.http.Get("http://" + c.address + path)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()

	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

const (
	redisValue    = "1"
	releaseScript = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
)

// redisClient connects at its first command.
type redisClient struct {
	address string
	conn    net.Conn
	replies *bufio.Reader
}

func (c *redisClient) acquire(lock string) (string, error) {
	reply, err := c.call("SET", lock, redisValue, "NX", "PX", fmt.Sprint(ttl.Milliseconds()))
	if reply != "+OK" {
		return "", err
	}
	return redisValue, nil
}

func (c *redisClient) release(lock, value string) (bool, error) {
	reply, err := c.call("EVAL", releaseScript, "1", lock, value)
	return reply == ":1", err
}

func (c *redisClient) close() {
	if c.conn != nil {
		_ = c.conn.Close()
	}
}

// call sends a command whose reply is a single line.
func (c *redisClient) call(args ...string) (string, error) {
	if c.conn == nil {
		conn, err := net.Dial("tcp", c.address)
		if err != nil {
			return "", err
		}
		c.conn, c.replies = conn, bufio.NewReader(conn)
	}

	request := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	_ = c.conn.SetDeadline(time.Now().Add(hangTimeout))
	if _, err := c.conn.Write(request); err != nil {
		return "", err
	}

	reply, err := c.replies.ReadString('\n')
	reply = strings.TrimSpace(reply)
	if strings.HasPrefix(reply, "-") {
		return "", fmt.Errorf("got the reply %s", reply)
	}
	return reply, err
}
