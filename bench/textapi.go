package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// textClient uses the text API (/getLock) over one connection.
type textClient struct {
	conn *loadgen.Conn
	out  []byte
}

// connectText gives each client its own connection to the text API of a node that requires no
// authentication.
func connectText(s *service, node int) dialFunc {
	return func(ctx context.Context, _ int) (client, error) {
		conn, err := s.dialHTTP(ctx, node)
		if err != nil {
			return nil, err
		}
		return &textClient{conn: conn}, nil
	}
}

func (c *textClient) get(parts ...string) (string, error) {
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

func (c *textClient) lock(_ context.Context, name string) (held, error) {
	key, err := c.get("/getLock/", name, "?timeout=-1")
	return &textHeld{c, name, key}, err
}

func (c *textClient) close() { c.conn.Close() }

type textHeld struct {
	c         *textClient
	name, key string
}

func (h *textHeld) unlock(context.Context) error {
	body, err := h.c.get("/releaseLock/", h.name, "/", h.key)
	if err == nil && body != "released" {
		err = errors.New("release failed: " + body)
	}
	return err
}
