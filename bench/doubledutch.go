package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// doubledutch describes a deployment of DoubleDutch.
type doubledutch struct {
	nodes    int
	volatile bool
	binary   string // empty for the one built from this source tree
}

// fromSource is the version that the tables show for DoubleDutch.
const fromSource = "this source tree"

// system returns the deployment as a System. connect creates the clients of one node, and clients
// are spread over all nodes.
func (d doubledutch) system(name, clientSettings string, connect connectFunc) *System {
	s := &System{Name: name, Ours: true, Durable: "yes", Settings: "`serve`; " + clientSettings}
	if d.volatile {
		s.Durable, s.Settings = "no", "`serve --volatile`; "+clientSettings
	}
	if d.nodes > 1 {
		s.Durable, s.Settings = "yes, on a quorum", s.Settings+", spread over the nodes"
	}
	s.start = func(ctx context.Context, h *host) (*service, error) {
		running, err := d.start(ctx, h)
		if err != nil {
			return nil, err
		}
		running.dial = func(ctx context.Context, id int) (client, error) { return connect(running, id%d.nodes)(ctx, id) }
		return running, nil
	}
	return s
}

// start starts the nodes, and waits until each of them grants locks.
func (d doubledutch) start(ctx context.Context, h *host) (*service, error) {
	all, err := addresses(3 * d.nodes)
	if err != nil {
		return nil, err
	}
	clientAddrs, peers := all[:d.nodes], all[d.nodes:2*d.nodes]
	s := &service{version: fromSource, redis: all[2*d.nodes:]}
	var members []string
	for i, peer := range peers {
		members = append(members, fmt.Sprintf("n%d=%s", i, peer))
	}
	binary := cmp.Or(d.binary, filepath.Join(h.shared, "doubledutch"))
	for i, addr := range clientAddrs {
		args := []string{binary, "serve", "--listen", addr, "--redis-listen", s.redis[i], "--log-level", "error", "--quiet"}
		if d.volatile {
			args = append(args, "--volatile")
		} else {
			args = append(args, "--data-dir", filepath.Join(h.dir, fmt.Sprint("data", i)))
		}
		if d.nodes > 1 {
			args = append(args, "--name", fmt.Sprint("n", i), "--cluster-listen", peers[i], "--cluster", strings.Join(members, ","))
		}
		if err := h.start("", args...); err != nil {
			return nil, err
		}
		s.urls = append(s.urls, "http://"+addr)
	}
	for i := range d.nodes {
		s.dial = connectHTTP(s, i)
		if _, err := h.await(ctx, s); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// connectHTTP gives each client its own connection to the node's HTTP API.
func connectHTTP(s *service, node int) dialFunc {
	return func(ctx context.Context, _ int) (client, error) {
		conn, err := dialHTTP(ctx, s.urls[node])
		if err != nil {
			return nil, err
		}
		return &doubledutchClient{conn: conn}, nil
	}
}

func dialHTTP(ctx context.Context, baseURL string) (*loadgen.Conn, error) {
	e, err := loadgen.NewEndpoint(baseURL, nil)
	if err != nil {
		return nil, err
	}
	return e.Dial(ctx, time.Minute)
}

// doubledutchClient uses the HTTP API over one connection.
type doubledutchClient struct {
	conn *loadgen.Conn
	out  []byte
}

// ttl is the TTL of all leases and sessions.
const ttl = 30 * time.Second

func (c *doubledutchClient) lock(_ context.Context, name string) (held, error) {
	h := &doubledutchHeld{c: c, name: url.PathEscape(name), key: rand.Text() + "ABCDEF"}
	body := `{"key":"` + h.key + `","ttl":30,"wait":-1}`
	resp, err := c.post("/v1/locks/"+h.name, body)
	if err != nil {
		return nil, err
	}
	var grant struct{ Token int64 } // Parse the response, as the other systems' clients do.
	if err := json.Unmarshal(resp.Body, &grant); err != nil || resp.Status != 200 || grant.Token == 0 {
		return nil, fmt.Errorf("acquire failed: %d %s", resp.Status, resp.Body)
	}
	return h, nil
}

func (c *doubledutchClient) post(path, body string) (loadgen.Response, error) {
	c.out = append(append(append(c.out[:0], "POST "...), path...), " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: "...)
	c.out = append(append(strconv.AppendInt(c.out, int64(len(body)), 10), "\r\n\r\n"...), body...)
	return c.conn.Do(c.out, true)
}

func (c *doubledutchClient) close() { c.conn.Close() }

type doubledutchHeld struct {
	c         *doubledutchClient
	name, key string
}

func (h *doubledutchHeld) unlock(context.Context) error {
	c := h.c
	c.out = append(append(append(c.out[:0], "DELETE /v1/locks/"...), h.name...), " HTTP/1.1\r\nHost: localhost\r\nLock-Key: "...)
	c.out = append(append(c.out, h.key...), "\r\n\r\n"...)
	resp, err := c.conn.Do(c.out, true)
	if err == nil && resp.Status != 200 {
		err = fmt.Errorf("release failed: %d %s", resp.Status, resp.Body)
	}
	return err
}

func (h *doubledutchHeld) renew(context.Context) error {
	resp, err := h.c.post("/v1/locks/"+h.name+"/renew", `{"key":"`+h.key+`"}`)
	if err == nil && resp.Status != 200 {
		err = fmt.Errorf("renewal failed: %d %s", resp.Status, resp.Body)
	}
	return err
}

func (h *doubledutchHeld) read() error {
	c := h.c
	c.out = append(append(append(c.out[:0], "GET /v1/locks/"...), h.name...), " HTTP/1.1\r\nHost: localhost\r\n\r\n"...)
	resp, err := c.conn.Do(c.out, true)
	if err == nil && !bytes.Contains(resp.Body, []byte(`"held":true`)) {
		err = fmt.Errorf("a read does not show the lock as held: %d %s", resp.Status, resp.Body)
	}
	return err
}
