package main

import (
	"context"
	"slices"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"
)

func redisVolatile() *System {
	return &System{
		Name: "Redis, no persistence", Durable: "no", Settings: "`--save '' --appendonly no`; the same client",
		programs: []string{"redis-server"}, packages: []string{"redis-server"},
		start: func(ctx context.Context, h *host) (*service, error) {
			return startRedis(ctx, h, false, "--appendonly", "no")
		},
	}
}

func redisDurable() *System {
	return &System{
		Name: durableRedisName, Durable: "yes", Settings: "`--save '' --appendonly yes --appendfsync always`; go-redis with bsm/redislock, polling every 10 ms",
		programs: []string{"redis-server"}, packages: []string{"redis-server"},
		start: func(ctx context.Context, h *host) (*service, error) {
			return startRedis(ctx, h, false, "--appendonly", "yes", "--appendfsync", "always")
		},
	}
}

// startRedisWithTLS starts a durable server.
func startRedisWithTLS(ctx context.Context, h *host) (*service, error) {
	return startRedis(ctx, h, true, "--appendonly", "yes", "--appendfsync", "always")
}

// redisURL returns the URL of a server with TLS.
func redisURL(_ context.Context, s *service) (string, error) { return "rediss://" + s.redis[0], nil }

func startRedis(ctx context.Context, h *host, secure bool, flags ...string) (*service, error) {
	at, err := address()
	if err != nil {
		return nil, err
	}
	s, listen := &service{redis: []string{at}}, []string{"--port", port(at)}
	if secure {
		certs, err := makeCertificates(ctx, h, s, 1)
		if err != nil {
			return nil, err
		}
		listen = []string{"--port", "0", "--tls-port", port(at), "--tls-cert-file", certs.cert(0), "--tls-key-file", certs.key(0), "--tls-auth-clients", "no"}
	}
	args := []string{"redis-server", "--bind", "127.0.0.1", "--dir", h.dir, "--save", ""}
	if err := h.start("", slices.Concat(args, listen, flags)...); err != nil {
		return nil, err
	}
	s.dial = connectRedislock(s, 0)
	if _, err := h.await(ctx, s); err != nil {
		return nil, err
	}
	r := redis.NewClient(&redis.Options{Addr: at, TLSConfig: s.tls})
	defer func() { _ = r.Close() }()
	info, err := r.InfoMap(ctx, "server").Result()
	s.version = info["Server"]["redis_version"]
	return s, err
}

// connectRedislock creates the same clients for Redis and for DoubleDutch.
func connectRedislock(s *service, node int) dialFunc {
	return func(context.Context, int) (client, error) {
		r := redis.NewClient(&redis.Options{Addr: s.redis[node], TLSConfig: s.tls, Password: s.accessToken, PoolSize: 1, ReadTimeout: time.Minute})
		return &redisClient{r, redislock.New(r)}, nil
	}
}

type redisClient struct {
	conn   *redis.Client
	locker *redislock.Client
}

// pollInterval is the time between attempts to acquire a held lock. Redis has no wait queue.
const pollInterval = 10 * time.Millisecond

func (c *redisClient) lock(ctx context.Context, name string) (held, error) {
	// Without a deadline, redislock would stop retrying after the TTL.
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	l, err := c.locker.Obtain(ctx, name, ttl, &redislock.Options{RetryStrategy: redislock.LinearBackoff(pollInterval)})
	if err != nil {
		return nil, err
	}
	return redisHeld{l}, nil
}

func (c *redisClient) close() { _ = c.conn.Close() }

type redisHeld struct{ *redislock.Lock }

func (h redisHeld) unlock(ctx context.Context) error { return h.Release(ctx) }
