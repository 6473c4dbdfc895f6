package main

import (
	"context"
	"errors"
	"log/slog"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	ddclient "github.com/doubledutch-lock/doubledutch/client"
)

// overloadSystem is a cluster of three nodes with TLS, and its Go client.
type overloadSystem struct {
	name    string
	start   startFunc
	connect func(context.Context, *service) (overloadClient, error)
}

var overloadSystems = []overloadSystem{
	{name: "DoubleDutch", start: production.start, connect: connectOverloadedOurs},
	{
		name:    "etcd",
		start:   func(ctx context.Context, h *host) (*service, error) { return startEtcd(ctx, h, 3, true) },
		connect: connectOverloadedEtcd,
	},
}

// overloadClient has the addresses of all nodes. It is safe for concurrent use.
type overloadClient interface {
	// tryLock acquires a free lock. If release fails, the lock is left to expire.
	tryLock(ctx context.Context, name string) (release func(), err error)
	// hold acquires a lock with overloadTTL, and renews it. The channel is closed if it is lost.
	hold(ctx context.Context, name string) (lost <-chan struct{}, err error)
	close()
}

type overloadedOurs struct{ client *ddclient.Client }

func connectOverloadedOurs(_ context.Context, s *service) (overloadClient, error) {
	quiet := ddclient.WithLogger(slog.New(slog.DiscardHandler))
	client, err := ddclient.New(s.urls, ddclient.WithTLSConfig(s.tls), ddclient.WithAPIKey(s.accessToken), quiet)
	return overloadedOurs{client}, err
}

func (c overloadedOurs) tryLock(ctx context.Context, name string) (release func(), err error) {
	lease, err := c.client.TryLock(ctx, name)
	if err != nil {
		return nil, err
	}
	return func() { _ = lease.Unlock(ctx) }, nil
}

func (c overloadedOurs) hold(ctx context.Context, name string) (lost <-chan struct{}, err error) {
	lease, err := c.client.Lock(ctx, name, ddclient.TTL(overloadTTL))
	if err != nil {
		return nil, err
	}
	return lease.Lost(), nil
}

func (c overloadedOurs) close() { _ = c.client.Close() }

// etcdReleaseTimeout is how long a release may take. etcd's client has no time limits of its own.
const etcdReleaseTimeout = 10 * time.Second

// overloadedEtcd acquires a lock with one transaction, which is etcd's cheapest way.
type overloadedEtcd struct {
	client *clientv3.Client
	lease  clientv3.LeaseID // of all short locks; it outlasts the measurement
}

func connectOverloadedEtcd(ctx context.Context, s *service) (overloadClient, error) {
	client, err := newEtcdClient(s.urls, s.tls)
	if err != nil {
		return nil, err
	}
	lease, err := client.Grant(ctx, int64(time.Hour.Seconds()))
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return overloadedEtcd{client: client, lease: lease.ID}, nil
}

func (c overloadedEtcd) tryLock(ctx context.Context, name string) (release func(), err error) {
	tryCtx, cancel := context.WithTimeout(ctx, ddclient.DefaultTryTimeout)
	defer cancel()

	isFree := clientv3.Compare(clientv3.CreateRevision(name), "=", 0)
	take := clientv3.OpPut(name, "", clientv3.WithLease(c.lease))
	if _, err := c.client.Txn(tryCtx).If(isFree).Then(take).Commit(); err != nil {
		return nil, err
	}

	return func() {
		releaseCtx, cancel := context.WithTimeout(ctx, etcdReleaseTimeout)
		defer cancel()
		_, _ = c.client.Delete(releaseCtx, name)
	}, nil
}

func (c overloadedEtcd) hold(ctx context.Context, name string) (lost <-chan struct{}, err error) {
	lease, err := c.client.Grant(ctx, int64(overloadTTL.Seconds()))
	if err != nil {
		return nil, err
	}
	if _, err := c.client.Put(ctx, name, "", clientv3.WithLease(lease.ID)); err != nil {
		return nil, err
	}
	renewals, err := c.client.KeepAlive(ctx, lease.ID)
	if err != nil {
		return nil, err
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for range renewals { // the client closes the channel when the lease has expired
		}
	}()
	return ended, nil
}

func (c overloadedEtcd) close() { _ = c.client.Close() }
