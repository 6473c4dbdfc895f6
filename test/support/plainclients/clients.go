package plainclients

import (
	"bufio"
	"context"
	"crypto/tls"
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

// dial connects to one of the node's addresses.
func (n Node) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if n.TLS != nil {
		return (&tls.Dialer{Config: n.TLS}).DialContext(ctx, network, address)
	}
	return (&net.Dialer{}).DialContext(ctx, network, address)
}

type textClient struct {
	node Node
	http *http.Client
}

func newTextClient(node Node) *textClient {
	return &textClient{node: node, http: &http.Client{Timeout: hangTimeout, Transport: &http.Transport{DialContext: node.dial}}}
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
	req, err := http.NewRequest(http.MethodGet, "http://"+c.node.HTTP+path, nil) // dial adds TLS
	if err != nil {
		return "", err
	}
	if c.node.APIKey != "" {
		req.Header.Set("Authorization", "Bearer "+c.node.APIKey)
	}

	resp, err := c.http.Do(req)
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
	node    Node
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

func (c *redisClient) connect() error {
	conn, err := c.node.dial(context.Background(), "tcp", c.node.Redis)
	if err != nil {
		return err
	}
	c.conn = conn
	c.replies = bufio.NewReader(conn)

	if c.node.APIKey != "" {
		_, err = c.call("AUTH", c.node.APIKey)
	}
	return err
}

// call sends a command whose reply is a single line.
func (c *redisClient) call(args ...string) (string, error) {
	if c.conn == nil {
		if err := c.connect(); err != nil {
			return "", err
		}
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
