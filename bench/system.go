package main

import (
	"context"
	"os/exec"
)

// System is a lock service with the settings under which it is measured.
type System struct {
	Name     string `json:"name"`
	Ours     bool   `json:"ours"`
	Durable  string `json:"durable"` // whether a granted lock is on disk
	Settings string `json:"settings"`

	programs []string // required to start it
	packages []string // the Debian packages that provide the programs
	start    startFunc
	jit      bool // its runtime needs a long warm-up
}

// startFunc starts a system on h, and returns once it grants locks.
type startFunc func(ctx context.Context, h *host) (*service, error)

// dialFunc creates client number id.
type dialFunc func(ctx context.Context, id int) (client, error)

// service is a running system.
type service struct {
	version string
	urls    []string // the nodes' base URLs, for systems that serve HTTP
	redis   []string // the nodes' Redis protocol addresses
	dial    dialFunc
}

// client is one user of a system. It is not safe for concurrent use.
type client interface {
	// lock blocks until it has acquired the lock.
	lock(ctx context.Context, name string) (held, error)
	close()
}

// held is a lock that a client holds.
type held interface {
	unlock(ctx context.Context) error
}

// renewable is a held lock that has its own TTL, rather than ending with a session or connection.
type renewable interface {
	renew(ctx context.Context) error
}

// systems returns the systems to compare, in the order of the tables.
func systems() []*System {
	inMemory, oneNode, threeNodes := doubledutch{nodes: 1, volatile: true}, doubledutch{nodes: 1}, doubledutch{nodes: 3}
	const minimal, asRedis = "minimal clients of the HTTP API", "the same clients as for Redis"
	return []*System{
		inMemory.system("DoubleDutch, in memory", minimal, connectHTTP),
		oneNode.system("DoubleDutch, one node", minimal, connectHTTP),
		oneNode.system("DoubleDutch, Go client", "the Go client", connectGoClient),
		threeNodes.system("DoubleDutch, three nodes", minimal, connectHTTP),
		inMemory.system("DoubleDutch as Redis, in memory", asRedis, connectRedislock),
		oneNode.system("DoubleDutch as Redis, one node", asRedis, connectRedislock),
		threeNodes.system("DoubleDutch as Redis, three nodes", asRedis, connectRedislock),
		redisVolatile(), redisDurable(), etcdOne(), etcdThree(), postgres(), mariadb(), zookeeper(),
	}
}

// missing returns the required programs that are not installed.
func (s *System) missing() (programs []string) {
	for _, p := range s.programs {
		if _, err := find(p); err != nil {
			programs = append(programs, p)
		}
	}
	return programs
}

// find looks for a program in PATH and in the directories that distributions use for servers.
func find(program string) (string, error) {
	path, err := exec.LookPath(program)
	for _, dir := range []string{"/usr/sbin", "/usr/lib/postgresql/15/bin", "/usr/lib/postgresql/16/bin", "/usr/lib/postgresql/17/bin", "/usr/lib/postgresql/18/bin"} {
		if err == nil {
			break
		}
		path, err = exec.LookPath(dir + "/" + program)
	}
	return path, err
}
