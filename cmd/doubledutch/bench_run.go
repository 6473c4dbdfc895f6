package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// benchFlags are the flags of all workloads.
type benchFlags struct {
	Connections  int      `short:"c" default:"64" placeholder:"N" help:"How many work at a time, each with a connection of its own (default ${default})."`
	Duration     lifetime `short:"d" default:"10s" placeholder:"DURATION" help:"How long to measure (default ${default})."`
	TTL          lifetime `name:"ttl" default:"30s" placeholder:"DURATION" help:"Lifetime of the locks, at least 1s (default ${default})."`
	OwnerSize    int      `placeholder:"BYTES" help:"Size of the owner that each acquire brings (default 0)."`
	MetadataSize int      `placeholder:"BYTES" help:"Size of the metadata that each acquire brings (default 0)."`
	Prefix       filled   `default:"bench" placeholder:"TEXT" help:"What the names of the locks begin with (default ${default})."`
	ServerPID    []int    `name:"server-pid" placeholder:"PID" help:"Process of a server on this machine (Linux), whose CPU time and memory are wanted; can be repeated."`
	clientFlags
}

// benchWarmFlags are the flags of the workloads that go round and round.
type benchWarmFlags struct {
	WarmUp    seconds `default:"1s" placeholder:"DURATION" help:"What to leave out at the beginning (default ${default})."`
	Interface string  `enum:"v1,seed" default:"v1" help:"v1, or seed: GET /getLock and GET /releaseLock (default ${default})."`
}

func (b *benchWarmFlags) warm(p *loadgen.Plan) {
	p.WarmUp, p.Interface = b.WarmUp.duration(), b.Interface
}

// plan takes the flags that all workloads have.
func (b *benchFlags) plan(workload string) loadgen.Plan {
	return loadgen.Plan{
		Workload: workload, Interface: loadgen.V1, Connections: b.Connections, Duration: b.Duration.duration(),
		Timeout: b.Timeout.duration(), TTL: b.TTL.duration(), Prefix: string(b.Prefix), Owner: b.OwnerSize, Metadata: b.MetadataSize,
	}
}

// measure checks that the servers are ready, carries out the plan and prints the report.
func (b *benchFlags) measure(c *console, plan loadgen.Plan) error {
	if err := b.locate(&plan); err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	if err := plan.Check(); err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	server, err := b.greet(c)
	if err != nil {
		return err
	}
	outlivePipes() // if nobody reads the figures, the locks are to be released
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	line := newProgress(c)
	context.AfterFunc(ctx, func() {
		stop() // the next signal ends the program at once
		line.say("stopping, and releasing what is held")
	})
	options := loadgen.Options{Server: *server, PIDs: b.ServerPID}
	if line.wanted {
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
	return verdict(report)
}

// printResult prints the report.
func (b *benchFlags) printResult(c *console, r *loadgen.Report) error {
	if b.JSON {
		return printJSON(c.out, r)
	}
	return printBench(c.out, r)
}

// verdict is the error of a run that was interrupted, or in which nothing succeeded.
func verdict(r *loadgen.Report) error {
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

// locate reads --server, which may name several, and how to trust them.
func (b *benchFlags) locate(p *loadgen.Plan) error {
	key, err := b.load()
	if err != nil {
		return err
	}
	p.APIKey = key.reveal()
	trust, err := b.trust()
	if err != nil {
		return err
	}
	servers, err := b.servers()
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

// greet asks every server whether it is ready, and for its version.
func (b *benchFlags) greet(c *console) (*loadgen.Server, error) {
	var first *clusterAnswer
	servers, err := b.servers()
	if err != nil {
		return nil, err
	}
	for _, server := range servers {
		one := b.clientFlags
		one.Server = server
		var a clusterAnswer
		err := one.run(c, func(ctx context.Context, s *client) error { return introduce(ctx, s, &a) })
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

// introduce asks a server whether it is ready, and then for its cluster.
func introduce(ctx context.Context, s *client, a *clusterAnswer) error {
	if _, err := s.do(ctx, request{Path: readyPath}); err != nil {
		return err
	}
	return s.get(ctx, "/v1/cluster", a)
}
