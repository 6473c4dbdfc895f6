package serve

import (
	"github.com/doubledutch-lock/doubledutch/internal/frontend/mysql"
	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
)

// frontendFlags are the addresses for clients of other protocols. Each is off until its flag is set.
type frontendFlags struct {
	MySQLListen string `name:"mysql-listen" placeholder:"ADDRESS" help:"Address and port for clients that lock with MySQL's GET_LOCK, such as 127.0.0.1:3306 (default: none)."`
	Terraform   bool   `help:"Lock for Terraform and OpenTofu at /terraform/NAME."`
	RedisListen string `placeholder:"ADDRESS" help:"Address and port for clients that lock with a library for Redis, such as 127.0.0.1:6379 (default: none)."`
}

// ports returns the doors that the flags open.
func (f *frontendFlags) ports(member *node.Node) []server.Port {
	var ports []server.Port
	if f.MySQLListen != "" {
		ports = append(ports, server.Port{Name: "mysql", Listen: f.MySQLListen, LateTLS: true, Serve: mysql.New(member).Serve})
	}
	if f.RedisListen != "" {
		ports = append(ports, server.Port{Name: "redis", Listen: f.RedisListen, Serve: redis.New().Serve})
	}
	return ports
}

// boundPort is where clients of another protocol find the server.
type boundPort struct{ name, address string }

// bound returns the addresses that the doors have got.
func (f *frontendFlags) bound(door *server.Server) []boundPort {
	var ports []boundPort
	for _, name := range []string{"mysql", "redis"} {
		if addr := door.PortAddr(name); addr != nil {
			ports = append(ports, boundPort{name, addr.String()})
		}
	}
	return ports
}
