package main

import (
	"context"

	ddclient "github.com/doubledutch-lock/doubledutch/client"
)

// connectGoClient creates clients of the Go library. Like the figures of the other systems, theirs
// include the overhead of a full client library.
func connectGoClient(s *service, node int) dialFunc {
	return func(context.Context, int) (client, error) {
		c, err := ddclient.New([]string{s.urls[node]}, ddclient.WithTLSConfig(s.tls), ddclient.WithAPIKey(s.accessToken))
		if err != nil {
			return nil, err
		}
		return &goClient{c}, nil
	}
}

type goClient struct{ client *ddclient.Client }

func (c *goClient) lock(ctx context.Context, name string) (held, error) {
	l, err := c.client.Lock(ctx, name)
	if err != nil {
		return nil, err
	}
	return goLease{l}, nil
}

func (c *goClient) close() { _ = c.client.Close() }

// goLease is renewed by the client.
type goLease struct{ *ddclient.Lease }

func (l goLease) unlock(ctx context.Context) error { return l.Unlock(ctx) }
