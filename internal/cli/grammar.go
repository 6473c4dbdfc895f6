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
	Config configFile `placeholder:"FILE" help:"JSON file with values for flags; keys are flag names, alone or grouped by command."`

	Serve      serve.Cmd         `cmd:"" help:"Run the lock server."`
	Run        run.Cmd           `cmd:"" help:"Run a command while holding a lock, or once over all machines."`
	Acquire    locks.AcquireCmd  `cmd:"" help:"Acquire a lock and print its key."`
	Renew      locks.RenewCmd    `cmd:"" help:"Start the lifetime of a held lock anew."`
	Release    locks.ReleaseCmd  `cmd:"" help:"Release a lock, or give up a place in its queue."`
	Ls         locks.LsCmd       `cmd:"" help:"List the locks that are held or waited for."`
	Show       locks.ShowCmd     `cmd:"" help:"Show who holds a lock and who waits for it."`
	Watch      locks.WatchCmd    `cmd:"" help:"Print what happens to locks or tasks, as it happens."`
	Verify     locks.VerifyCmd   `cmd:"" help:"Ask whether a fencing token still holds a lock."`
	Task       locks.TaskCmd     `cmd:"" help:"Things to be done once, or once per slot of a schedule."`
	Elect      locks.ElectCmd    `cmd:"" help:"Campaign for an election, and stay leader until a signal."`
	Leader     locks.LeaderCmd   `cmd:"" help:"Tell who leads an election."`
	History    locks.HistoryCmd  `cmd:"" help:"Show who held a lock before, or at some time."`
	Ask        locks.AskCmd      `cmd:"" help:"Ask the holders of a lock to make way."`
	Break      locks.BreakCmd    `cmd:"" help:"End the holds of a lock by order."`
	Handover   locks.HandoverCmd `cmd:"" help:"Hand a held lock over to one who waits for it."`
	Limit      locks.LimitCmd    `cmd:"" help:"How many clients a lock lets in at a time."`
	Token      admin.TokenCmd    `cmd:"" help:"Who may use the server, and for what: tokens of teams and programs."`
	Ping       admin.PingCmd     `cmd:"" help:"Ask whether the server is ready (for health checks)."`
	Cluster    admin.ClusterCmd  `cmd:"" help:"Look after a cluster: its members, its leader, its certificates."`
	Bench      bench.Cmd         `cmd:"" help:"Put load on a server, and measure its speed and costs."`
	Backup     admin.BackupCmd   `cmd:"" help:"Write a backup of everything, from a running server or a stopped one's data directory."`
	Restore    admin.RestoreCmd  `cmd:"" help:"Make the data directory of a new cluster out of a backup."`
	Version    versionCmd        `cmd:"" help:"Print the version."`
	Completion completionCmd     `cmd:"" help:"Print the completion script for a shell."`
	Man        manCmd            `cmd:"" hidden:"" help:"Write the manual pages to a directory."`
}

// commandField finds the field of grammar for a command.
func commandField(name string) (reflect.StructField, bool) {
	f, found := reflect.TypeFor[grammar]().FieldByNameFunc(func(field string) bool { return strings.ToLower(field) == name })
	_, is := f.Tag.Lookup("cmd")
	return f, found && is
}

// grammarFor returns what args need of the grammar: to build the parser of all commands takes longer than most commands take. Help and the
// configuration file are about all of them, and a server knows which variables belong to none.
func grammarFor(args []string) any {
	if len(args) == 0 {
		return &grammar{} // also when a shell asks for completions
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

// newParser returns the parser that fills g, a *grammar or what grammarFor returns. Everything that it prints goes to c.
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

// description is the text of `doubledutch --help` above the list of commands.
func description() string {
	var b strings.Builder
	b.WriteString(`A lock service: whoever acquires a lock has it alone until it is released or its lifetime ends.

    doubledutch serve                          run a server in this directory
    KEY=$(doubledutch acquire --wait 1m db)    take the lock "db", waiting up to a minute
    doubledutch release db "$KEY"              give it back
    doubledutch run db -- ./migrate            or all of it in one, with a command

A flag can also be set by its environment variable or in the file named by --config. The command
line goes before the environment, the environment before the file, the file before the default.

Exit codes:
`)
	for _, m := range exitcode.Meanings {
		_, _ = fmt.Fprintf(&b, "  %3d  %s\n", m.Code, m.Text)
	}
	return strings.TrimRight(b.String(), "\n")
}
