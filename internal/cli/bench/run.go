package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/admin"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// commonFlags are the flags of all workloads.
type commonFlags struct {
	Connections  int                      `short:"c" default:"64" placeholder:"N" help:"How many work at a time, each with a connection of its own (default ${default})."`
	Duration     cmdutil.PositiveDuration `short:"d" default:"10s" placeholder:"DURATION" help:"How long to measure (default ${default})."`
	TTL          cmdutil.PositiveDuration `name:"ttl" default:"30s" placeholder:"DURATION" help:"Lifetime of the locks, at least 1s (default ${default})."`
	OwnerSize    int                      `placeholder:"BYTES" help:"Size of the owner that each acquire brings (default 0)."`
	MetadataSize int                      `placeholder:"BYTES" help:"Size of the metadata that each acquire brings (default 0)."`
	Prefix       cmdutil.NonEmpty         `default:"bench" placeholder:"TEXT" help:"What the names of the locks begin with (default ${default})."`
	ServerPID    []int                    `name:"server-pid" placeholder:"PID" help:"Process of a server on this machine (Linux), whose CPU time and memory are wanted; can be repeated."`
	cmdutil.ClientFlags
}

// cycleFlags are the flags of the workloads that go round and round.
type cycleFlags struct {
	WarmUp    cmdutil.Duration `default:"1s" placeholder:"DURATION" help:"What to leave out at the beginning (default ${default})."`
	Interface string           `enum:"v1,seed" default:"v1" help:"v1, or seed: GET /getLock and GET /releaseLock (default ${default})."`
}

func (b *cycleFlags) warm(p *loadgen.Plan) {
	p.WarmUp, p.Interface = b.WarmUp.Value(), b.Interface
}

// plan takes the flags that all workloads have.
func (b *commonFlags) plan(workload string) loadgen.Plan {
	return loadgen.Plan{
		Workload: workload, Interface: loadgen.V1, Connections: b.Connections, Duration: b.Duration.Value(),
		Timeout: b.Timeout.Value(), TTL: b.TTL.Value(), Prefix: string(b.Prefix), Owner: b.OwnerSize, Metadata: b.MetadataSize,
	}
}

// measure checks that the servers are ready, carries out the plan and prints the report.
func (b *commonFlags) measure(c *cmdutil.Console, plan loadgen.Plan) error {
	if err := b.addEndpoints(&plan); err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	if err := plan.Check(); err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	server, err := b.probeServers(c)
	if err != nil {
		return err
	}
	cmdutil.IgnoreSIGPIPE() // if nobody reads the figures, the locks are to be released
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	line := newProgress(c)
	context.AfterFunc(ctx, func() {
		stop() // the next signal ends the program at once
		line.println("stopping, and releasing what is held")
	})
	options := loadgen.Options{Server: *server, PIDs: b.ServerPID}
	if line.enabled {
		options.Watch = line.show
	}
	report, err := loadgen.Run(ctx, plan, options)
	line.clear()
	if err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	if err := b.printResult(c, report); err != nil {
		return err
	}
	return reportError(report)
}

// printResult prints the report.
func (b *commonFlags) printResult(c *cmdutil.Console, r *loadgen.Report) error {
	if b.JSON {
		return cmdutil.PrintJSON(c.Out, r)
	}
	return printReport(c.Out, r)
}

// reportError is the error of a run that was interrupted, or in which nothing succeeded.
func reportError(r *loadgen.Report) error {
	if r.Interrupted {
		return exitcode.With(exitcode.Interrupted, errors.New("interrupted; these are the figures so far"))
	}
	for i := range r.Phases {
		if p := &r.Phases[i]; p.Operations == 0 {
			return fmt.Errorf("not one operation of the phase %q succeeded", p.Name)
		}
	}
	return nil
}

// addEndpoints reads --server, which may name several, and how to trust them.
func (b *commonFlags) addEndpoints(p *loadgen.Plan) error {
	key, err := b.LoadAPIKey()
	if err != nil {
		return err
	}
	p.APIKey = key.Reveal()
	trust, err := b.TLSConfig()
	if err != nil {
		return err
	}
	servers, err := b.Servers()
	if err != nil {
		return err
	}
	for _, server := range servers {
		e, err := loadgen.NewEndpoint(server, trust)
		if err != nil {
			return err
		}
		p.Endpoints = append(p.Endpoints, e)
	}
	return nil
}

// probeServers asks every server whether it is ready, and for its version.
func (b *commonFlags) probeServers(c *cmdutil.Console) (*loadgen.Server, error) {
	var first *admin.ClusterResponse
	servers, err := b.Servers()
	if err != nil {
		return nil, err
	}
	for _, server := range servers {
		one := b.ClientFlags
		one.Server = server
		var a admin.ClusterResponse
		err := one.Connect(c, func(ctx context.Context, s *cmdutil.Client) error { return probe(ctx, s, &a) })
		if err != nil {
			return nil, err
		}
		if first == nil {
			first = &a
		}
		if a.ID != first.ID {
			return nil, exitcode.With(exitcode.Usage, fmt.Errorf("%s is no node of the cluster that %s belongs to: their locks have nothing to do with each other", server, servers[0]))
		}
	}
	s := &loadgen.Server{Nodes: max(1, len(first.Members)), Volatile: first.Volatile}
	for _, m := range first.Members {
		if m.Name == first.Name {
			s.Version = m.Version
		}
	}
	return s, nil
}

// probe asks a server whether it is ready, and then for its cluster.
func probe(ctx context.Context, s *cmdutil.Client, a *admin.ClusterResponse) error {
	if _, err := s.Do(ctx, cmdutil.Request{Path: admin.ReadyPath}); err != nil {
		return err
	}
	return s.Get(ctx, "/v1/cluster", a)
}
