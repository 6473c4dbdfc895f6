package fencing

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
)

// startRedis starts a private Redis server on a Unix socket for the duration of the test.
func startRedis(t *testing.T) *redis.Client {
	t.Helper()
	program := find(t, "redis-server", "redis-server")
	p, err := newSandbox("redis")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.remove)
	socket := filepath.Join(p.dir, "socket")
	c := redis.NewClient(&redis.Options{Network: "unix", Addr: socket})
	t.Cleanup(func() { _ = c.Close() })
	ready := func() error { return c.Ping(context.Background()).Err() }
	s, err := p.start(ready, program, "--port", "0", "--unixsocket", socket, "--dir", p.dir, "--save", "", "--daemonize", "no")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.stop(syscall.SIGTERM) })
	return c
}

func TestRecipeRedis(t *testing.T) {
	t.Parallel()
	c := startRedis(t)
	ctx := t.Context()
	script := redis.NewScript(recipe(t, page, "redis"))
	write := func(token any, value string) error {
		return script.Run(ctx, c, []string{"{reports}:value", "{reports}:fence"}, token, value).Err()
	}
	want := func(value string) {
		t.Helper()
		if got, err := c.Get(ctx, "{reports}:value").Result(); err != nil || got != value {
			t.Errorf("the value is %q (%v), want %q", got, err, value)
		}
	}
	stale := func(err error) {
		t.Helper()
		if err == nil || !strings.HasPrefix(err.Error(), "STALE ") {
			t.Errorf("stale write: got %v, want a rejection", err)
		}
	}
	ok(t, write(9, "a"))
	ok(t, write(10, "b"))
	stale(write(9, "late")) // a string comparison would accept this
	ok(t, write(10, "c"))
	want("c")
	ok(t, write(int64(1)<<53-2, "d"))
	ok(t, write(int64(1)<<53-1, "e"))
	stale(write(int64(1)<<53-2, "late")) // no precision is lost near the maximum
	want("e")
}

// After many concurrent writes, the value is the one with the highest fencing token.
func TestRecipeRedisUnderContention(t *testing.T) {
	t.Parallel()
	c := startRedis(t)
	script := redis.NewScript(recipe(t, page, "redis"))
	var all sync.WaitGroup
	var late atomic.Int64
	const tokens = 200
	for _, token := range rand.New(rand.NewPCG(1, 1)).Perm(tokens) {
		all.Go(func() {
			for range 2 { // the same holder writes twice
				err := script.Run(t.Context(), c, []string{"{reports}:value", "{reports}:fence"}, token, token).Err()
				if err != nil && strings.HasPrefix(err.Error(), "STALE ") {
					late.Add(1)
				} else {
					ok(t, err)
				}
			}
		})
	}
	all.Wait()
	for _, key := range []string{"{reports}:value", "{reports}:fence"} {
		if got, err := c.Get(t.Context(), key).Int(); err != nil || got != tokens-1 {
			t.Errorf("%s is %d (%v)", key, got, err)
		}
	}
	if late.Load() == 0 {
		t.Error("no write was rejected as stale")
	}
}
