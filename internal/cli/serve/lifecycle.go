package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/tracing"
)

// Run brings the server up from the bottom, serves until a signal or a failure, and takes it down from the top.
func (s *Cmd) Run(c *cmdutil.Console) error {
	log := cmdutil.NewLogger(c.Err, s.LogLevel, s.LogFormat)
	cmdutil.IgnoreSIGPIPE()
	hangups := catchHangups()
	cmdutil.SecureProcess(log) // before the first file is created
	wanted := s.MaxConnections
	fewer := s.fitConnections(log)
	key, err := s.LoadAPIKey()
	if err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	if len(s.unknownVariables) > 0 {
		log.Warn("the server has no flags for these environment variables, and ignores them", "variables", strings.Join(s.unknownVariables, ", "))
	}
	// Wrong settings of the door are reported before the node replays a long log.
	tracer, err := tracing.New(context.Background(), cmdutil.Version(), log)
	if err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = tracer.Close(ctx) // spans that the collector does not take now are lost
	}()
	metrics := server.NewMetrics()
	member := s.newNode(log, metrics)
	config := s.serverConfig(member, key, log, metrics)
	config.Tracer = tracer
	door, err := server.New(config)
	if err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	go s.reloadOnSignal(hangups, log, door, member)
	ctx, stop := untilSignal(log)
	defer stop()
	exitAfter(ctx, s.ShutdownTimeout.Value(), log)

	served := make(chan error, 1)
	if up, err := s.open(ctx, log, member, door, served); !up {
		return err
	}
	if err := s.announce(ctx, c, log, door, member, key); err != nil {
		log.Warn("cannot print the start-up block", "error", err)
	}
	if fewer > 0 && fewer < wanted/2 {
		level := slog.LevelInfo
		if fewer < fewConnections {
			level = slog.LevelWarn
		}
		log.Log(ctx, level, "the system's limit on open files allows fewer connections than --max-connections", "max_connections", fewer)
	}
	go feedWatchdog(func() { _ = member.Status() })

	err = s.wait(ctx, served)
	stop() // also if serving ended without a signal: from here on, the time for the shutdown runs
	return errors.Join(err, s.shutDown(log, door, member))
}

// newNode returns the member of the cluster, which has yet to be opened.
func (s *Cmd) newNode(log *slog.Logger, metrics *server.Metrics) *node.Node {
	dir := s.DataDir
	if s.Volatile {
		dir = ""
	}
	return node.New(node.Config{
		Dir:         dir,
		Version:     cmdutil.Version(),
		Settings:    s.settings(),
		Logger:      log,
		Observer:    metrics,
		Fatal:       func(err error) { die(log, err) },
		MinFree:     int64(s.MinFreeSpace),
		HangTimeout: s.HangTimeout.Value(),
		Cluster:     s.cluster(s.Insecure, log),

		SnapshotBytes: int64(s.SnapshotSize),
	})
}

// open opens the node and the door. A single server opens its door last, so that every client that can connect is served, and nothing
// is answered before everything acknowledged is back. A node of a cluster may have to wait for the others, and a supervisor must see that
// it is alive: its door opens first, and answers 503. If a signal stops the server before it is up, that is no error.
func (s *Cmd) open(ctx context.Context, log *slog.Logger, member *node.Node, door *server.Server, served chan<- error) (up bool, err error) {
	open := func() error {
		if err := door.Listen(); errors.Is(err, syscall.EADDRINUSE) {
			return fmt.Errorf("%w. Is a server running already? Another port goes with --%slisten 127.0.0.1:PORT", err, portPrefix(err))
		} else if err != nil {
			return err
		}
		go func() { served <- door.Serve() }()
		return nil
	}
	if s.ClusterListen != "" {
		if err := open(); err != nil {
			return false, err
		}
		log.Info("answering 503 until the other nodes are found", "address", door.Addr().String())
	}
	var exposed error
	err = member.Open(ctx, func(known *locktable.AccessTokens) error {
		exposed = door.MayOpen(known)
		return exposed
	})
	if err != nil {
		s.closeServer(door)
		if exposed != nil {
			return false, exitcode.With(exitcode.Usage, err)
		}
		if errors.Is(err, syscall.EADDRINUSE) { // the door's port is free, or not asked for yet
			err = fmt.Errorf("%w. Is a node running already? Another port goes with --cluster-listen", err)
		}
		return false, startError(s.withOwner(err))
	}
	if s.ClusterListen == "" {
		if err := open(); err != nil {
			return false, errors.Join(err, member.Close())
		}
	}
	return true, nil
}

// portPrefix is how the flag begins for the port that an error of Listen is about.
func portPrefix(err error) string {
	if door, _, _ := strings.Cut(err.Error(), ":"); door == "redis" || door == "mysql" {
		return door + "-"
	}
	return ""
}

// closeServer closes a door that never had a node: no client waits there for long.
func (s *Cmd) closeServer(door *server.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), s.ShutdownTimeout.Value()/4)
	defer cancel()
	_ = door.Shutdown(ctx)
}

// serverConfig is the configuration of the door.
func (s *Cmd) serverConfig(member *node.Node, key cmdutil.Secret, log *slog.Logger, metrics *server.Metrics) server.Config {
	return server.Config{
		Backend:             member,
		APIKey:              key.Reveal(),
		ServerName:          s.ServerName,
		Version:             cmdutil.Version(),
		AllowedHosts:        append(certificateHosts(s.TLSCert), s.AllowedHost...),
		Listen:              s.Listen,
		TLSCert:             s.TLSCert,
		TLSKey:              s.TLSKey,
		TLSClientCA:         s.TLSClientCA,
		IssuerCA:            s.IssuerCA,
		IssuerKeys:          s.issuerKeys(),
		AuditLog:            s.AuditLog,
		Terraform:           s.Terraform,
		Insecure:            s.Insecure,
		MaxConnections:      s.MaxConnections,
		MaxConnectionsPerIP: s.MaxConnectionsPerIP,
		Logger:              log,
		Metrics:             metrics,
		Ports:               s.ports(member),
	}
}

// issuerKeys is the file with the keys of OpenID Connect issuers. The server writes it when the first client shows such a token: the data
// directory exists by then.
func (s *Cmd) issuerKeys() string {
	if s.Volatile {
		return ""
	}
	return filepath.Join(s.DataDir, "issuers.json")
}

// announce tells the person at the terminal and the service manager that the server can be used.
func (s *Cmd) announce(ctx context.Context, c *cmdutil.Console, log *slog.Logger, door *server.Server, member *node.Node, key cmdutil.Secret) error {
	b := s.banner(door.Addr().String(), key)
	b.ports = s.bound(door)
	b.readState(member)
	if s.ClusterListen != "" {
		b.members = member.Members(ctx)
	}
	log.Info("serving", b.attrs()...)
	if err := notifyManager("READY=1"); err != nil {
		log.Warn("cannot tell the service manager that the server is ready", "error", err)
	}
	if s.Quiet {
		return nil
	}
	_, err := fmt.Fprint(c.Out, b.text())
	return err
}

// wait returns nil when a signal came, or the error that ended serving.
func (s *Cmd) wait(ctx context.Context, served <-chan error) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-served:
		return fmt.Errorf("serving ended: %w", err)
	}
}

// shutDown stops the door first, so that no client gets a promise that the node cannot keep. Then the node finishes its work and closes the
// disk.
func (s *Cmd) shutDown(log *slog.Logger, door *server.Server, member *node.Node) error {
	_ = notifyManager("STOPPING=1")
	ctx, cancel := context.WithTimeout(context.Background(), s.ShutdownTimeout.Value()*3/4) // the rest is the node's
	defer cancel()
	if err := door.Shutdown(ctx); err != nil {
		log.Warn("some requests were cut off", "error", err)
	}
	if err := member.Close(); err != nil {
		return fmt.Errorf("closing the data directory: %w", err)
	}
	log.Info("stopped")
	return nil
}

// fitConnections lowers --max-connections to what the system's limit on open files leaves room for, and returns the new
// bound if it is lower. A server that runs out of files refuses connections anyhow, but then it also fails to open the
// next file of its log.
func (s *Cmd) fitConnections(log *slog.Logger) int {
	files := cmdutil.RaiseFileLimit(log)
	if files == 0 || files >= uint64(s.MaxConnections)+filesBesideConnections {
		return 0
	}
	s.MaxConnections = int(files - min(filesBesideConnections, files/2))
	return s.MaxConnections
}

// fewConnections: below this number, the operator gets a warning.
const fewConnections = 1000

// filesBesideConnections is a generous guess at how many files the log, the snapshots and the runtime have open.
const filesBesideConnections = 128
