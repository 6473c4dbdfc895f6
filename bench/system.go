package main

import (
	"context"
	"crypto/tls"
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

// connectFunc returns the dial function for one node of a service.
type connectFunc func(s *service, node int) dialFunc

// service is a running system.
type service struct {
	version string
	urls    []string // the nodes' base URLs, for systems that serve HTTP
	redis   []string // the nodes' Redis protocol addresses
	dial    dialFunc

	// These are set only if the system uses TLS.
	caFile string
	tls    *tls.Config
	// These are set only if DoubleDutch requires authentication.
	apiKey, accessToken string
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

// The systems that the summary and the README compare.
const (
	productionName = "DoubleDutch, three nodes with TLS"
	withoutTLSName = "DoubleDutch, three nodes without TLS"
	etcdName       = "etcd, three nodes with TLS"
	etcdLeaderName = "etcd, three nodes with TLS, at its leader"

	singleServerName = "DoubleDutch, one node"
	durableRedisName = "Redis, appendfsync always"
)

// production is the configuration that the production checklist recommends.
var production = doubledutch{nodes: 3, secure: true}

// systems returns the systems to compare, in the order of the tables.
func systems() []*System {
	const goClient, ofAllNodes = "the Go client", "the Go client, with the addresses of all nodes"
	return []*System{
		production.system(productionName, ofAllNodes, connectGoClient),
		doubledutch{nodes: 3}.system(withoutTLSName, ofAllNodes, connectGoClient),
		etcdThree(), etcdAtLeader(),
		doubledutch{nodes: 1}.system(singleServerName, goClient, connectGoClient),
		doubledutch{nodes: 1}.system("DoubleDutch as Redis, one node", "the same client as for Redis", connectRedislock),
		etcdOne(), zookeeper(), redisDurable(),
		doubledutch{nodes: 1, volatile: true}.system("DoubleDutch, in memory", goClient, connectGoClient),
		redisVolatile(), postgres(), mariadb(),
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
