//go:build linux && !race

package counts

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// exchange is what a Redis client writes at once, and the replies that it expects.
type exchange struct {
	request []byte
	replies string
}

func (e *exchange) add(reply string, args ...string) *exchange {
	e.request = fmt.Appendf(e.request, "*%d\r\n", len(args))
	for _, arg := range args {
		e.request = fmt.Appendf(e.request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	e.replies += reply + "\r\n"
	return e
}

// countRedis returns the log entries, their bytes and the allocations of one round of exchanges.
func countRedis(t *testing.T, round func(i int) []*exchange) (entries, bytes, allocs float64) {
	const rounds = 20
	l := openCountingNode(t)
	serverEnd, conn := net.Pipe()
	t.Cleanup(func() { _ = errors.Join(conn.Close(), serverEnd.Close()) })
	go redis.New(slog.New(slog.DiscardHandler)).Serve(service.New(l.Node, func() {}), service.NewConn(serverEnd))
	var todo [][]*exchange
	for i := range 1 + rounds + 1 + rounds {
		todo = append(todo, round(i))
	}
	replies := make([]byte, 1<<10)
	next := func() {
		for _, e := range todo[0] {
			_, err := conn.Write(e.request)
			got := replies[:len(e.replies)]
			if _, readErr := io.ReadFull(conn, got); err != nil || readErr != nil || string(got) != e.replies {
				t.Fatalf("got %q and the errors %v and %v, want %q", got, err, readErr, e.replies)
			}
		}
		todo = todo[1:]
	}
	next() // loads the settings and the scripts
	entries, bytes = l.count(func() {
		for range rounds {
			next()
		}
	})
	return entries / rounds, bytes / rounds, testing.AllocsPerRun(rounds, next)
}

func TestRedisPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const depth = 32 // fits the smallest read buffer, because a write to a pipe blocks until it is read
		entries, bytes, allocs := countRedis(t, func(int) []*exchange {
			var acquires, releases exchange
			for i := range depth {
				name, value := fmt.Sprintf("lock-%08d", i), strings.Repeat("v", 32)
				acquires.add("+OK", "SET", name, value, "NX", "PX", "30000")
				releases.add(":1", "DELEX", name, "IFEQ", value)
			}
			return []*exchange{&acquires, &releases}
		})
		pipelineEntries.check(t, entries)
		pipelineBytes.check(t, bytes/depth)
		pipelineAllocs.check(t, allocs/depth)
	})
}

// The commands are those of Redisson, which deletes the marker of each unlock afterwards.
func TestRedissonCycle(t *testing.T) {
	const (
		lock = `if redis.call('exists', KEYS[1]) == 1 then return 0 end
			redis.call('hincrby', KEYS[1], ARGV[1], 1) return redis.call('pexpire', KEYS[1], 30000)`
		unlock = `if redis.call('get', KEYS[2]) or redis.call('hexists', KEYS[1], ARGV[1]) == 0 then return 0 end
			redis.call('del', KEYS[1]) redis.call('set', KEYS[2], 1, 'px', 13500) return 1`
		holder = "0f8fad5b-d9cb-469f-a165-70867728950e:1"
	)
	synctest.Test(t, func(t *testing.T) {
		entries, bytes, allocs := countRedis(t, func(i int) []*exchange {
			marker := fmt.Sprintf("redisson_unlock_latch:{my-lock}:%032d", i)
			return []*exchange{
				new(exchange).add(":1", "EVAL", lock, "1", "my-lock", holder),
				new(exchange).add(":1", "EVAL", unlock, "2", "my-lock", marker, holder),
				new(exchange).add(":1", "DEL", marker),
			}
		})
		redissonEntries.check(t, entries)
		redissonBytes.check(t, bytes)
		redissonAllocs.check(t, allocs)
	})
}
