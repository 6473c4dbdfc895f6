package cli

import (
	"cmp"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/admin"
	"github.com/doubledutch-lock/doubledutch/internal/cli/bench"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/findings"
	"github.com/doubledutch-lock/doubledutch/internal/cli/locks"
	"github.com/doubledutch-lock/doubledutch/internal/cli/run"
	"github.com/doubledutch-lock/doubledutch/internal/cli/serve"
	"github.com/doubledutch-lock/doubledutch/internal/cli/tasks"
)

// grammar is the whole command line.
type grammar struct {
	Config configFile `placeholder:"FILE" help:"JSON file with flag values, keyed by flag name and optionally grouped by command."`

	Serve   serve.Cmd        `cmd:"" group:"everyday" help:"Run the lock server."`
	Run     run.Cmd          `cmd:"" group:"everyday" help:"Run a command while holding a lock, or once across all hosts."`
	Acquire locks.AcquireCmd `cmd:"" group:"everyday" help:"Acquire a lock and print its lock key."`
	Renew   locks.RenewCmd   `cmd:"" group:"everyday" help:"Renew a lease, which restarts its TTL."`
	Release locks.ReleaseCmd `cmd:"" group:"everyday" help:"Release a lock, or leave its queue."`
	Task    tasks.Cmd        `cmd:"" group:"everyday" help:"Manage tasks that run once, or once per scheduled time."`

	Findings findings.Cmd     `cmd:"" group:"inspect" help:"List the problems of nodes, locks and tasks."`
	Ls       locks.LsCmd      `cmd:"" group:"inspect" help:"List locks that have holders or waiters."`
	Show     locks.ShowCmd    `cmd:"" group:"inspect" help:"Show the holders and waiters of a lock."`
	Watch    locks.WatchCmd   `cmd:"" group:"inspect" help:"Stream lock or task events."`
	History  locks.HistoryCmd `cmd:"" group:"inspect" help:"Show the past holders of a lock."`
	Verify   locks.VerifyCmd  `cmd:"" group:"inspect" help:"Check whether a fencing token is still valid."`

	Ask      locks.AskCmd      `cmd:"" group:"intervene" help:"Ask the holders of a lock to release it."`
	Handover locks.HandoverCmd `cmd:"" group:"intervene" help:"Hand a lock over to a specific waiter."`
	Break    locks.BreakCmd    `cmd:"" group:"intervene" help:"Force-release a lock that another client holds."`

	Elect  locks.ElectCmd  `cmd:"" group:"elections" help:"Campaign in a leader election, and lead until interrupted."`
	Leader locks.LeaderCmd `cmd:"" group:"elections" help:"Show the leader of an election."`

	Ping    admin.PingCmd    `cmd:"" group:"operate" help:"Check whether the server is ready."`
	Cluster admin.ClusterCmd `cmd:"" group:"operate" help:"Manage cluster membership, leadership and certificates."`
	Token   admin.TokenCmd   `cmd:"" group:"operate" help:"Manage access tokens."`
	Limit   locks.LimitCmd   `cmd:"" group:"operate" help:"Manage concurrency limits and rate limits."`
	Backup  admin.BackupCmd  `cmd:"" group:"operate" help:"Back up a running server or the data directory of a stopped one."`
	Restore admin.RestoreCmd `cmd:"" group:"operate" help:"Create the data directory of a new cluster from a backup."`
	Bench   bench.Cmd        `cmd:"" group:"operate" help:"Benchmark a server."`

	Version    versionCmd    `cmd:"" group:"other" help:"Print the version."`
	Completion completionCmd `cmd:"" group:"other" help:"Print the completion script for a shell."`

	Man       manCmd       `cmd:"" group:"other" hidden:"" help:"Write the manual pages to a directory."`
	ExitCodes exitCodesCmd `cmd:"" group:"other" hidden:"" name:"exit-codes" help:"List the exit codes of all commands."`
}

// commandField returns the field of grammar for the named command.
func commandField(name string) (reflect.StructField, bool) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[grammar]()) {
		if _, ok := field.Tag.Lookup("cmd"); ok && name == cmp.Or(field.Tag.Get("name"), strings.ToLower(field.Name)) {
			return field, true
		}
	}
	return reflect.StructField{}, false
}

// grammarFor returns the part of the grammar that args need, because building the parser for all
// commands takes longer than most commands run. The whole grammar is needed for help, to validate a
// configuration file, and for serve to detect unknown environment variables.
func grammarFor(args []string) any {
	if len(args) == 0 {
		return &grammar{} // this includes shell completion
	}

	command, found := commandField(args[0])
	argNeedsAll := func(arg string) bool {
		return arg == "-h" || strings.HasPrefix(arg, "--help") || strings.HasPrefix(arg, "--config")
	}
	variableNeedsAll := func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return name == cmdutil.EnvPrefix+"_CONFIG" ||
			(args[0] == "serve" && strings.HasPrefix(name, cmdutil.EnvPrefix+"_"))
	}
	if !found || slices.ContainsFunc(args, argNeedsAll) || slices.ContainsFunc(os.Environ(), variableNeedsAll) {
		return &grammar{}
	}

	config, _ := reflect.TypeFor[grammar]().FieldByName("Config")
	return reflect.New(reflect.StructOf([]reflect.StructField{config, command})).Interface()
}

// newParser returns a parser that fills target, which is a *grammar or a result of grammarFor.
func newParser(target any, console *cmdutil.Console) *kong.Kong {
	return kong.Must(target, slices.Concat(
		cmdutil.ParserOptions(),
		helpOptions(),
		[]kong.Option{kong.Name("doubledutch"), kong.Writers(console.Out, console.Err), kong.Bind(console), serve.Vars()},
	)...)
}

// Grammar returns the model of the whole command line, from which the reference is generated.
func Grammar() *kong.Node { return newParser(&grammar{}, &cmdutil.Console{}).Model.Node }
