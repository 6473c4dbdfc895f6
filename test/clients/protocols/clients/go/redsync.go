package main

import (
	"errors"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

var redsyncClient = client{"github.com/go-redsync/redsync/v4", []operation{
	{"lock", func(address string) {
		locks := openRedsync(address)
		mine := locks.NewMutex("redsync:lock", redsync.WithExpiry(time.Minute))
		must(mine.TryLock())
		err := locks.NewMutex("redsync:lock").TryLock()
		that(errors.As(err, new(*redsync.ErrTaken)), "a held lock is taken")
		released, err := mine.Unlock()
		that(released && err == nil, "it is released")
		released, err = mine.Unlock()
		that(!released && errors.Is(err, redsync.ErrLockAlreadyExpired), "it is released once")
	}},
	{"wait", func(address string) {
		locks := openRedsync(address)
		first := locks.NewMutex("redsync:wait", redsync.WithExpiry(time.Minute))
		must(first.Lock())
		soon(func() { _, _ = first.Unlock() })
		second := locks.NewMutex("redsync:wait", redsync.WithTries(600), redsync.WithRetryDelay(100*time.Millisecond))
		must(second.Lock())
		_, err := second.Unlock()
		must(err)
	}},
	{"renew", func(address string) {
		mine := openRedsync(address).NewMutex("redsync:renew", redsync.WithExpiry(time.Minute))
		must(mine.Lock())
		before := mine.Until()
		renewed, err := mine.Extend()
		that(renewed && err == nil && mine.Until().After(before), "the TTL is extended")
		_, err = mine.Unlock()
		must(err)
		renewed, _ = mine.Extend()
		that(!renewed, "a released lock cannot be renewed")
	}},
}}

func openRedsync(address string) *redsync.Redsync {
	return redsync.New(goredis.NewPool(redis.NewClient(&redis.Options{Addr: address})))
}
