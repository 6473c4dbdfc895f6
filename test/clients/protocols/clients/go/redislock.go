package main

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"
)

var redislockClient = client{"github.com/bsm/redislock", []operation{
	{"lock", func(address string) {
		ctx, locks := context.Background(), openRedislock(address)
		mine, err := locks.Obtain(ctx, "redislock:lock", time.Minute, nil)
		must(err)
		_, err = locks.Obtain(ctx, "redislock:lock", time.Minute, nil)
		that(errors.Is(err, redislock.ErrNotObtained), "a held lock is not obtained")
		must(mine.Release(ctx))
		that(errors.Is(mine.Release(ctx), redislock.ErrLockNotHeld), "it is released once")
	}},
	{"wait", func(address string) {
		ctx, locks := context.Background(), openRedislock(address)
		first, err := locks.Obtain(ctx, "redislock:wait", time.Minute, nil)
		must(err)
		soon(func() { _ = first.Release(ctx) })
		second, err := locks.Obtain(ctx, "redislock:wait", time.Minute, &redislock.Options{RetryStrategy: redislock.LinearBackoff(100 * time.Millisecond)})
		must(err)
		must(second.Release(ctx))
	}},
	{"renew", func(address string) {
		ctx := context.Background()
		mine, err := openRedislock(address).Obtain(ctx, "redislock:renew", time.Minute, &redislock.Options{Metadata: "about it"})
		must(err)
		must(mine.Refresh(ctx, time.Hour, nil))
		left, err := mine.TTL(ctx)
		that(err == nil && left > 30*time.Minute, "the TTL is extended")
		must(mine.Release(ctx))
	}},
	{"the same token", func(address string) {
		ctx, locks := context.Background(), openRedislock(address)
		mine, err := locks.Obtain(ctx, "redislock:token", time.Minute, &redislock.Options{Token: "0123456789"})
		must(err)
		_, err = locks.Obtain(ctx, "redislock:token", time.Minute, &redislock.Options{Token: "0123456789"})
		must(err)
		must(mine.Release(ctx))
	}},
}}

func openRedislock(address string) *redislock.Client {
	return redislock.New(redis.NewClient(&redis.Options{Addr: address}))
}
