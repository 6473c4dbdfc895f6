package serve

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// Cmd runs the server.
type Cmd struct {
	Listen  string `default:"127.0.0.1:7333" placeholder:"ADDRESS" help:"Address and port to listen on (default ${default}); port 0 takes a free one."`
	DataDir string `default:"doubledutch-data" type:"file-name" placeholder:"DIR" help:"Where locks are kept (default ${default}); made if it does not exist."`

	Volatile bool `help:"Keep everything in memory: nothing survives a restart."`
	Quiet    bool `help:"Do not print the block that says where the server listens."`
	cmdutil.APIKeyFlags
	clusterFlags
	frontendFlags
	ServerName string `placeholder:"NAME" help:"What the classic interface calls this server (default DoubleDutch/VERSION)."`

	TLSCert     string   `name:"tls-cert" type:"file-name" placeholder:"FILE" help:"PEM file with the certificate; read again when it changes."`
	TLSKey      string   `name:"tls-key" type:"file-name" placeholder:"FILE" help:"PEM file with the certificate's key."`
	TLSClientCA string   `name:"tls-client-ca" type:"file-name" placeholder:"FILE" help:"PEM file with the authorities whose client certificates may take the place of a token."`
	IssuerCA    string   `name:"issuer-ca" type:"file-name" placeholder:"FILE" help:"PEM file with more authorities for the addresses of OpenID Connect issuers, such as that of a Kubernetes cluster."`
	AuditLog    string   `type:"file-name" placeholder:"FILE" help:"Write a line of JSON to this file for each broken or handed over lock, and each change of tokens or members."`
	Insecure    bool     `help:"Allow an address that others can reach without TLS, and without an API key or tokens."`
	AllowedHost []string `placeholder:"NAME" help:"Host name by which browsers may address a server without an API key; can be repeated. Addresses, localhost and the names in the certificate always may. A server that only this machine can reach wants such a name of programs, too."`

	MaxConnections      int `default:"20000" placeholder:"N" help:"Most connections at a time (default ${default})."`
	MaxConnectionsPerIP int `name:"max-connections-per-ip" placeholder:"N" help:"Most connections at a time from one address (default: 200 when three quarters of --max-connections are in use, and no bound before)."`

	MaxTTL            cmdutil.Duration `name:"max-ttl" default:"${max_ttl}" placeholder:"DURATION" help:"Longest lifetime that a client may ask for (default ${default})."`
	MaxLocks          uint32           `default:"${max_locks}" placeholder:"N" help:"Most locks at a time (default ${default})."`
	MaxWaitersPerLock uint32           `default:"${max_waiters_per_lock}" placeholder:"N" help:"Longest queue of one lock (default ${default})."`
	MaxSessions       uint32           `default:"${max_sessions}" placeholder:"N" help:"Most sessions at a time (default ${default})."`

	MinFreeSpace    cmdutil.ByteSize `default:"32MiB" placeholder:"SIZE" help:"With less free disk space, new locks are refused; what is held can be renewed and released (default ${default})."`
	HangTimeout     cmdutil.Duration `default:"10s" placeholder:"DURATION" help:"End the program when the disk does not answer for so long (default ${default})."`
	ShutdownTimeout cmdutil.Duration `default:"10s" placeholder:"DURATION" help:"How long a shutdown may take (default ${default})."`

	// For tests, which need clusters that make snapshots.
	SnapshotSize cmdutil.ByteSize `hidden:"" default:"64MiB" placeholder:"SIZE" help:"Size of the log that brings the next snapshot."`

	LogLevel  string `enum:"debug,info,warn,error" default:"info" help:"debug, info, warn or error (default ${default})."`
	LogFormat string `enum:"auto,text,json" default:"auto" help:"text, json, or auto: text on a terminal and JSON elsewhere (default ${default})."`

	unknownVariables []string // environment variables that look like flags, but are none
}

// Help shows the usual ways to run a server.
func (*Cmd) Help() string {
	return `Logs go to standard error. Once the server can be used, a short block on standard output says where it listens.
SIGTERM and SIGINT stop it: waiting clients are told to come back, running requests are finished, and the exit code is 0. A
second signal, at least a second later, stops it immediately. SIGHUP makes it read certificates and the API key's file again.

Examples:

    doubledutch serve
    doubledutch serve --volatile --listen 127.0.0.1:0
    doubledutch serve --listen 0.0.0.0:7333 --api-key-file key --tls-cert cert.pem --tls-key key.pem
    doubledutch --config /etc/doubledutch.json serve

A cluster of three begins when this was started on each of host1 to host3, with its own --name and --cluster-listen:

    doubledutch serve --name n1 --cluster-listen host1:7334 --cluster n1=host1:7334,n2=host2:7334,n3=host3:7334 \
        --cluster-cert n1.pem --cluster-key n1-key.pem --cluster-ca ca.pem`
}

// AfterApply refuses flags that contradict each other.
func (s *Cmd) AfterApply(ctx *kong.Context) error {
	from := cmdutil.NewSources(ctx)
	if err := from.PickOne("api-key", "api-key-file"); err != nil {
		return err
	}
	if from.From["volatile"] == cmdutil.FromEnv && s.Volatile && from.From["data-dir"] == cmdutil.FromEnv {
		s.DataDir = "" // the image and the service name one for all who want one
	}
	if err := from.PickOne("volatile", "data-dir"); err != nil {
		return err
	}
	var err error
	if s.unknownVariables, err = UnknownVariables(ctx.Model, os.Environ()); err != nil {
		return err
	}
	return s.check()
}

// check refuses values that cannot work, whatever the rest of the system looks like.
func (s *Cmd) check() error {
	switch {
	case s.TLSCert != "" && s.TLSKey == "":
		return errors.New("--tls-cert needs --tls-key as well")
	case s.TLSKey != "" && s.TLSCert == "":
		return errors.New("--tls-key needs --tls-cert as well")
	case !s.Volatile && s.DataDir == "":
		return errors.New("--data-dir is empty: name a directory, or give --volatile to keep nothing")
	case s.MaxConnectionsPerIP < 0:
		return errors.New("--max-connections-per-ip must not be less than 0")
	}
	return errors.Join(checkListen("--listen", s.Listen), checkListen("--redis-listen", s.RedisListen), checkListen("--mysql-listen", s.MySQLListen),
		s.clusterFlags.check(), s.checkPositive())
}

// checkListen refuses a port alone, and one that cannot be.
func checkListen(flag, address string) error {
	if address != "" && strings.Trim(address, "0123456789") == "" {
		return fmt.Errorf("%s wants an address as well: write 127.0.0.1:%s, or :%s for all networks", flag, address, address)
	}
	_, port, _ := net.SplitHostPort(address) // what else is wrong is told when the server listens
	if _, err := strconv.ParseUint(port, 10, 16); errors.Is(err, strconv.ErrRange) {
		return fmt.Errorf("%s: there is no port %s; the last one is 65535", flag, port)
	}
	return nil
}

// checkPositive refuses limits of zero, with which nothing would work.
func (s *Cmd) checkPositive() error {
	for _, limit := range []struct {
		flag  string
		value int64
	}{
		{"max-connections", int64(s.MaxConnections)},
		{"max-ttl", int64(s.MaxTTL)},
		{"max-locks", int64(s.MaxLocks)},
		{"max-waiters-per-lock", int64(s.MaxWaitersPerLock)},
		{"max-sessions", int64(s.MaxSessions)},
		{"hang-timeout", int64(s.HangTimeout)},
		{"shutdown-timeout", int64(s.ShutdownTimeout)},
	} {
		if limit.value <= 0 {
			return fmt.Errorf("--%s must be greater than 0", limit.flag)
		}
	}
	return nil
}
