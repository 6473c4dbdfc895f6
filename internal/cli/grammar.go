package cli

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/admin"
	"github.com/doubledutch-lock/doubledutch/internal/cli/bench"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/locks"
	"github.com/doubledutch-lock/doubledutch/internal/cli/run"
	"github.com/doubledutch-lock/doubledutch/internal/cli/serve"
)

// grammar is the whole command line.
type grammar struct {
	Config configFile `placeholder:"FILE" help:"JSON file with flag values, keyed by flag name and optionally grouped by command."`

	Serve      serve.Cmd         `cmd:"" help:"Run the lock server."`
	Run        run.Cmd           `cmd:"" help:"Run a command while holding a lock, or once across all hosts."`
	Acquire    locks.AcquireCmd  `cmd:"" help:"Acquire a lock and print its lock key."`
	Renew      locks.RenewCmd    `cmd:"" help:"Renew a lease, which restarts its TTL."`
	Release    locks.ReleaseCmd  `cmd:"" help:"Release a lock, or leave its queue."`
	Ls         locks.LsCmd       `cmd:"" help:"List locks that have holders or waiters."`
	Show       locks.ShowCmd     `cmd:"" help:"Show the holders and waiters of a lock."`
	Watch      locks.WatchCmd    `cmd:"" help:"Stream lock or task events."`
	Verify     locks.VerifyCmd   `cmd:"" help:"Check whether a fencing token is still valid."`
	Task       locks.TaskCmd     `cmd:"" help:"Manage tasks that run once, or once per scheduled time."`
	Elect      locks.ElectCmd    `cmd:"" help:"Campaign in a leader election, and lead until interrupted."`
	Leader     locks.LeaderCmd   `cmd:"" help:"Show the leader of an election."`
	History    locks.HistoryCmd  `cmd:"" help:"Show the past holders of a lock."`
	Ask        locks.AskCmd      `cmd:"" help:"Ask the holders of a lock to release it."`
	Break      locks.BreakCmd    `cmd:"" help:"Force-release a lock that another client holds."`
	Handover   locks.HandoverCmd `cmd:"" help:"Hand a lock over to a specific waiter."`
	Limit      locks.LimitCmd    `cmd:"" help:"Manage concurrency limits and rate limits."`
	Token      admin.TokenCmd    `cmd:"" help:"Manage access tokens."`
	Ping       admin.PingCmd     `cmd:"" help:"Check whether the server is ready."`
	Cluster    admin.ClusterCmd  `cmd:"" help:"Manage cluster membership, leadership and certificates."`
	Bench      bench.Cmd         `cmd:"" help:"Benchmark a server."`
	Backup     admin.BackupCmd   `cmd:"" help:"Back up a running server or the data directory of a stopped one."`
	Restore    admin.RestoreCmd  `cmd:"" help:"Create the data directory of a new cluster from a backup."`
	Version    versionCmd        `cmd:"" help:"Print the version."`
	Completion completionCmd     `cmd:"" help:"Print the completion script for a shell."`
	Man        manCmd            `cmd:"" hidden:"" help:"Write the manual pages to a directory."`
}

// commandField returns the field of grammar for the named command.
func commandField(name string) (reflect.StructField, bool) {
	f, found := reflect.TypeFor[grammar]().FieldByNameFunc(func(field string) bool { return strings.ToLower(field) == name })
	_, is := f.Tag.Lookup("cmd")
	return f, found && is
}

// grammarFor returns the part of the grammar that args need, because building the parser for all
// commands takes longer than most commands run. The whole grammar is needed for help, to validate a
// configuration file, and for serve to detect unknown environment variables.
func grammarFor(args []string) any {
	if len(args) == 0 {
		return &grammar{} // this includes shell completion
	}
	command, found := commandField(args[0])
	aboutAll := func(arg string) bool {
		return arg == "-h" || strings.HasPrefix(arg, "--help") || strings.HasPrefix(arg, "--config")
	}
	ofAll := func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return name == cmdutil.EnvPrefix+"_CONFIG" || args[0] == "serve" && strings.HasPrefix(name, cmdutil.EnvPrefix+"_")
	}
	if !found || slices.ContainsFunc(args, aboutAll) || slices.ContainsFunc(os.Environ(), ofAll) {
		return &grammar{}
	}
	config, _ := reflect.TypeFor[grammar]().FieldByName("Config")
	return reflect.New(reflect.StructOf([]reflect.StructField{config, command})).Interface()
}

// newParser returns a parser that fills g, which is a *grammar or a result of grammarFor.
func newParser(g any, c *cmdutil.Console) *kong.Kong {
	return kong.Must(g, append(
		cmdutil.ParserOptions(),
		kong.Name("doubledutch"),
		kong.Description(description()),
		kong.Writers(c.Out, c.Err),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoAppDescFormat: true, WrapUpperBound: 100}),
		serve.Vars(),
	)...)
}

// description returns the introduction of "doubledutch --help".
func description() string {
	var b strings.Builder
	b.WriteString(`DoubleDutch is a distributed lock service. Every lock is a lease, which expires unless it is renewed.

    doubledutch serve                          start a server in this directory
    KEY=$(doubledutch acquire --wait 1m db)    acquire the lock "db", waiting up to a minute
    doubledutch release db "$KEY"              release it
    doubledutch run db -- ./migrate            hold it while a command runs

Flags can also be set with environment variables, or in the file named by --config. The command
line takes precedence over the environment, and the environment over the file.

Exit codes:
`)
	for _, m := range exitcode.Meanings {
		_, _ = fmt.Fprintf(&b, "  %3d  %s\n", m.Code, m.Text)
	}
	return strings.TrimRight(b.String(), "\n")
}
