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
	Connections  int                      `short:"c" default:"64" placeholder:"N" help:"Number of concurrent clients, each with its own connection (default ${default})."`
	Duration     cmdutil.PositiveDuration `short:"d" default:"10s" placeholder:"DURATION" help:"Duration of the measurement (default ${default})."`
	TTL          cmdutil.PositiveDuration `name:"ttl" default:"30s" placeholder:"DURATION" help:"TTL of the locks, at least 1s (default ${default})."`
	OwnerSize    int                      `placeholder:"BYTES" help:"Size of the owner in each acquire (default 0)."`
	MetadataSize int                      `placeholder:"BYTES" help:"Size of the metadata in each acquire (default 0)."`
	Prefix       cmdutil.NonEmpty         `default:"bench" placeholder:"TEXT" help:"Prefix of the lock names (default ${default})."`
	ServerPID    []int                    `name:"server-pid" placeholder:"PID" help:"Also report the CPU time and memory of this server process (Linux, same host). Can be repeated."`
	cmdutil.ClientFlags
}

// cycleFlags are the flags of the workloads that repeat a cycle.
type cycleFlags struct {
	WarmUp    cmdutil.Duration `default:"1s" placeholder:"DURATION" help:"Initial period to exclude from the results (default ${default})."`
	Interface string           `enum:"v1,text" default:"v1" help:"API to use: v1, or text for the text API with /getLock and /releaseLock (default ${default})."`
}

func (b *cycleFlags) warm(plan *loadgen.Plan) {
	plan.WarmUp = b.WarmUp.Value()
	plan.Interface = b.Interface
}

// plan returns a plan with the settings that all workloads share.
func (b *commonFlags) plan(workload string) loadgen.Plan {
	return loadgen.Plan{
		Workload:    workload,
		Interface:   loadgen.V1,
		Connections: b.Connections,
		Duration:    b.Duration.Value(),
		Timeout:     b.Timeout.Value(),
		TTL:         b.TTL.Value(),
		Prefix:      string(b.Prefix),
		Owner:       b.OwnerSize,
		Metadata:    b.MetadataSize,
	}
}

// measure checks that the servers are ready, runs the plan and prints the report.
func (b *commonFlags) measure(console *cmdutil.Console, plan loadgen.Plan) error {
	if err := b.addEndpoints(&plan); err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	if err := plan.Check(); err != nil {
		return exitcode.With(exitcode.Usage, err)
	}

	server, err := b.probeServers(console)
	if err != nil {
		return err
	}

	cmdutil.IgnoreSIGPIPE() // the locks must be released even if the output is closed
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	statusLine := newProgress(console)
	context.AfterFunc(ctx, func() {
		stop() // a second signal ends the process immediately
		statusLine.println("stopping and releasing the locks")
	})

	opts := loadgen.Options{Server: *server, PIDs: b.ServerPID}
	if statusLine.enabled {
		opts.Watch = statusLine.show
	}
	report, err := loadgen.Run(ctx, plan, opts)
	statusLine.clear()
	if err != nil {
		return exitcode.With(exitcode.Usage, err)
	}

	if err := b.printResult(console, report); err != nil {
		return err
	}
	return reportError(report)
}

func (b *commonFlags) printResult(console *cmdutil.Console, report *loadgen.Report) error {
	if b.JSON {
		return cmdutil.PrintJSON(console.Out, report)
	}
	return printReport(console.Out, report)
}

// reportError returns an error if the run was interrupted, or if no operation of a phase succeeded.
func reportError(report *loadgen.Report) error {
	if report.Interrupted {
		return exitcode.With(exitcode.Interrupted, errors.New("interrupted; the results are partial"))
	}
	for i := range report.Phases {
		if phase := &report.Phases[i]; phase.Operations == 0 {
			return fmt.Errorf("no operation of phase %q succeeded", phase.Name)
		}
	}
	return nil
}

// addEndpoints adds the servers and their credentials to the plan.
func (b *commonFlags) addEndpoints(plan *loadgen.Plan) error {
	key, err := b.LoadAPIKey()
	if err != nil {
		return err
	}
	plan.APIKey = key.Reveal()

	trust, err := b.TLSConfig()
	if err != nil {
		return err
	}
	servers, err := b.Servers()
	if err != nil {
		return err
	}
	for _, server := range servers {
		endpoint, err := loadgen.NewEndpoint(server, trust)
		if err != nil {
			return err
		}
		plan.Endpoints = append(plan.Endpoints, endpoint)
	}
	return nil
}

// probeServers checks that all servers are ready and belong to one cluster, and describes it.
func (b *commonFlags) probeServers(console *cmdutil.Console) (*loadgen.Server, error) {
	var first *admin.ClusterResponse
	servers, err := b.Servers()
	if err != nil {
		return nil, err
	}

	for _, server := range servers {
		flags := b.ClientFlags
		flags.Server = server
		var status admin.ClusterResponse
		err := flags.Connect(console, func(ctx context.Context, client *cmdutil.Client) error {
			return probe(ctx, client, &status)
		})
		if err != nil {
			return nil, err
		}

		if first == nil {
			first = &status
		}
		if status.ID != first.ID {
			return nil, exitcode.With(exitcode.Usage, fmt.Errorf(
				"%s and %s belong to different clusters; list only nodes of one cluster in --server",
				server, servers[0]))
		}
	}

	description := &loadgen.Server{Nodes: max(1, len(first.Members)), Volatile: first.Volatile}
	for _, member := range first.Members {
		if member.Name == first.Name {
			description.Version = member.Version
		}
	}
	return description, nil
}

// probe checks that a server is ready, and reads its cluster status.
func probe(ctx context.Context, client *cmdutil.Client, status *admin.ClusterResponse) error {
	if _, err := client.Do(ctx, cmdutil.Request{Path: admin.ReadyPath}); err != nil {
		return err
	}
	return client.Get(ctx, "/v1/cluster", status)
}
