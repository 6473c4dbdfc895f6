//go:build linux && clients

package protocols

import (
	"path/filepath"

	"github.com/doubledutch-lock/doubledutch/test/document"
)

var redisClients = []client{
	{"Redis", "redis-cli", []string{"bash", "redis_cli.sh"}, 6},
	{"Redis", "redis-py", python("redis_py.py"), 6},
	{"Redis", "python-redis-lock", python("python_redis_lock.py"), 5},
	{"Redis", "Tooz", python("py_tooz.py", "redis"), 4},
	{"Redis", "redlock (npm)", []string{"node", "node_redlock.mjs"}, 5},
	{"Redis", "redis-semaphore (npm)", []string{"node", "redis_semaphore.mjs"}, 4},
	{"Redis", "redsync", golang("redsync"), 4},
	{"Redis", "redislock", golang("redislock"), 5},
	{"Redis", "Redisson", java("RedissonLocks"), 7},
	{"Redis", "ShedLock", java("ShedLock"), 4},
	{"Redis", "Spring Integration", java("SpringIntegration"), 5},
	{"MySQL", "go-sql-driver/mysql", golang("mysql"), 6},
}

// golang starts the program of clients/go, which make protocol-clients has built, for one of its clients.
func golang(client string) []string {
	program, err := filepath.Abs(filepath.Join(document.Root, "bin/protocol-clients/bin/clients"))
	if err != nil {
		panic(err)
	}
	return []string{program, client}
}
