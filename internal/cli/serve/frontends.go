package serve

import (
	"log/slog"

	"github.com/doubledutch-lock/doubledutch/internal/frontend/mysql"
	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
)

// frontendFlags enable the frontends for other protocols, which are off by default.
type frontendFlags struct {
	MySQLListen string `name:"mysql-listen" placeholder:"ADDRESS" help:"Address and port for MySQL clients that use GET_LOCK, such as 127.0.0.1:3306 (default: none)."`
	Terraform   bool   `help:"Enable state locking for Terraform and OpenTofu at /terraform/NAME."`
	RedisListen string `placeholder:"ADDRESS" help:"Address and port for Redis lock libraries, such as 127.0.0.1:6379 (default: none)."`
}

// ports returns the additional ports that the flags enable.
func (f *frontendFlags) ports(nd *node.Node, log *slog.Logger) []server.Port {
	var ports []server.Port
	if f.MySQLListen != "" {
		ports = append(ports, server.Port{
			Name:           "mysql",
			Listen:         f.MySQLListen,
			LateTLS:        true,
			HasSessions:    true,
			TooManyClients: []byte(mysql.TooManyClients),
			Serve:          mysql.New(nd).Serve,
		})
	}
	if f.RedisListen != "" {
		ports = append(ports, server.Port{
			Name:           "redis",
			Listen:         f.RedisListen,
			TooManyClients: []byte(redis.TooManyClients),
			Serve:          redis.New(log).Serve,
		})
	}
	return ports
}

// boundPort is the address of another protocol's frontend, or of the health port.
type boundPort struct{ name, address string }

// bound returns the addresses that the additional ports are listening on.
func (f *frontendFlags) bound(srv *server.Server) []boundPort {
	var ports []boundPort
	for _, name := range []string{"mysql", "redis"} {
		if addr := srv.PortAddr(name); addr != nil {
			ports = append(ports, boundPort{name, addr.String()})
		}
	}
	if addr := srv.HealthAddr(); addr != nil {
		ports = append(ports, boundPort{"health", addr.String()})
	}
	return ports
}
