//go:build linux && clients

package protocols

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
)

var redisClients = []client{
	{"Redis", "redis-cli", []string{"bash", "redis_cli.sh"}, 6},
	{"Redis", "redis-py", python("redis_py.py"), 6},
	{"Redis", "python-redis-lock", python("python_redis_lock.py"), 5},
	{"Redis", "walrus", python("py_walrus.py"), 3},
	{"Redis", "Tooz", python("py_tooz.py", "redis"), 4},
	{"Redis", "redlock (npm)", []string{"node", "node_redlock.mjs"}, 5},
	{"Redis", "redis-semaphore (npm)", []string{"node", "redis_semaphore.mjs"}, 4},
	{"Redis", "redsync", golang("redsync"), 4},
	{"Redis", "redislock", golang("redislock"), 5},
	{"Redis", "Redisson", java("RedissonLocks"), 8},
	{"Redis", "ShedLock", java("ShedLock"), 4},
	{"Redis", "Spring Integration", java("SpringIntegration"), 5},
}

// sharedConnectionClients run 50 concurrent tasks over one connection.
var sharedConnectionClients = []client{
	{"Redis", "redis-semaphore on one ioredis connection", []string{"node", "ioredis_shared.mjs"}, 3},
	{"Redis", "Spring Integration on one Lettuce connection", java("SpringLettuce"), 3},
	{"Redis", "rueidislock", golang("rueidislock"), 3},
}

// TestClients runs these clients against a single node. At a follower, every command also crosses
// the network, and renewals that queue behind other commands would arrive too late.
func TestSharedConnectionAtFollower(t *testing.T) {
	follower := startFollower(t)
	for _, c := range sharedConnectionClients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, follower)
		})
	}
}

// Redisson renews all locks of a process with one script, which must not starve while other threads
// change some of them.
func TestRedissonWatchdogAtDistantFollower(t *testing.T) {
	follower := followerOf(t, startNodesApart(t, 5*time.Millisecond, "--cluster-timing", "wan"))
	client{"Redis", "Redisson", java("RedissonWatchdog"), 2}.run(t, follower)
}

// golang returns the command that runs one client of the program in clients/go, which make
// protocol-clients builds.
func golang(client string) []string {
	program, err := filepath.Abs(filepath.Join(document.Root, "bin/protocol-clients/bin/clients"))
	if err != nil {
		panic(err)
	}
	return []string{program, client}
}
