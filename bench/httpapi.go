package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// connectHTTP gives each client its own connection to the node's HTTP API.
func connectHTTP(s *service, node int) dialFunc {
	return func(ctx context.Context, _ int) (client, error) {
		conn, err := s.dialHTTP(ctx, node)
		if err != nil {
			return nil, err
		}
		c := &doubledutchClient{conn: conn}
		if s.accessToken != "" {
			c.authorization = "Authorization: Bearer " + s.accessToken + "\r\n"
		}
		return c, nil
	}
}

func (s *service) dialHTTP(ctx context.Context, node int) (*loadgen.Conn, error) {
	e, err := loadgen.NewEndpoint(s.urls[node], s.tls)
	if err != nil {
		return nil, err
	}
	return e.Dial(ctx, time.Minute)
}

// doubledutchClient uses the HTTP API over one connection.
type doubledutchClient struct {
	conn          *loadgen.Conn
	authorization string // a header line, or empty
	out           []byte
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
	c.out = append(append(strconv.AppendInt(c.out, int64(len(body)), 10), "\r\n"...), c.authorization...)
	c.out = append(append(c.out, "\r\n"...), body...)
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
	c.out = append(append(append(append(c.out, h.key...), "\r\n"...), c.authorization...), "\r\n"...)
	resp, err := c.conn.Do(c.out, true)
	if err == nil && resp.Status != 200 {
		err = fmt.Errorf("release failed: %d %s", resp.Status, resp.Body)
	}
	return err
}

func (h *doubledutchHeld) renew() error {
	resp, err := h.c.post("/v1/locks/"+h.name+"/renew", `{"key":"`+h.key+`"}`)
	if err == nil && resp.Status != 200 {
		err = fmt.Errorf("renewal failed: %d %s", resp.Status, resp.Body)
	}
	return err
}

// connectRenewer creates clients whose cycle is one renewal of a lock that they hold throughout.
func connectRenewer(s *service, node int) dialFunc {
	return func(ctx context.Context, id int) (client, error) {
		c, err := connectHTTP(s, node)(ctx, id)
		if err != nil {
			return nil, err
		}
		lock, err := c.lock(ctx, fmt.Sprint("renewed-", id))
		if err != nil {
			c.close()
			return nil, err
		}
		return renewer{c, lock.(*doubledutchHeld)}, nil
	}
}

type renewer struct {
	client
	lease *doubledutchHeld
}

func (r renewer) lock(context.Context, string) (held, error) { return r, r.lease.renew() }
func (renewer) unlock(context.Context) error                 { return nil }
