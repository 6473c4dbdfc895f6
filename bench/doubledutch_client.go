package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	ddclient "github.com/doubledutch-lock/doubledutch/client"
)

// connectGoClient creates clients of the Go library, which know all nodes. Like the figures of the
// other systems, theirs include the overhead of a full client library.
func connectGoClient(s *service, _ int) dialFunc {
	return func(ctx context.Context, id int) (client, error) {
		library, err := ddclient.New(s.urls, ddclient.WithTLSConfig(s.tls), ddclient.WithAPIKey(s.accessToken))
		if err != nil {
			return nil, err
		}
		// The library connects on first use. The other systems' clients do so when they are created.
		lease, err := library.Lock(ctx, fmt.Sprint("connect-", id))
		if err == nil {
			err = lease.Unlock(ctx)
		}
		if err != nil {
			return nil, errors.Join(err, library.Close())
		}
		return &goClient{library}, nil
	}
}

// sharedGoClient runs cycles with this many goroutines that share one client. Its warm-up lasts as long
// as warmUp measurements, so that the connection pool can grow.
func sharedGoClient(callers, warmUp int) workload {
	return workload{sharedGoName(callers), func(ctx context.Context, b *bench) (*cycleRun, error) {
		c, err := connectGoClient(b.service, 0)(ctx, 0)
		if err != nil {
			return nil, err
		}
		defer c.close()
		b = b.through(func(context.Context, int) (client, error) { return borrowed{c}, nil })
		b.warmUp = time.Duration(warmUp) * b.time
		return b.cycles(ctx, callers)
	}}
}

func sharedGoName(callers int) string {
	return fmt.Sprintf("Go, one client of all nodes, %d goroutines", callers)
}

// borrowed is a client that someone else closes.
type borrowed struct{ client }

func (borrowed) close() {}

// goClient is safe for concurrent use.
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
