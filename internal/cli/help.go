package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// description is the introduction of "doubledutch --help".
const description = `DoubleDutch is a distributed lock service. Every lock is a lease, which expires unless it is renewed.

    doubledutch serve                          start a server in this directory
    KEY=$(doubledutch acquire --wait 1m db)    acquire the lock "db", waiting up to a minute
    doubledutch release db "$KEY"              release it
    doubledutch run db -- ./migrate            hold it while a command runs

Flags can also be set with environment variables, or in the file named by --config. The command
line takes precedence over the environment, and the environment over the file.

The help of each command explains its exit codes, and "doubledutch help exit-codes" lists them all.`

// headings has the heading for each "group" tag of a command or a flag.
var headings = kong.Groups{
	"everyday":    "Common commands:",
	"inspect":     "Inspect locks:",
	"intervene":   "Resolve a stuck lock:",
	"elections":   "Leader election:",
	"operate":     "Operate a server:",
	"other":       "Other commands:",
	"waiting":     "Waiting:",
	"lock":        "What to lock:",
	"task":        "Tasks and schedules:",
	"supervision": "While the command runs:",
	"connection":  "Connection:",
	"storage":     "Storage:",
	"security":    "Security:",
	"cluster":     "Cluster:",
	"protocols":   "Other protocols:",
	"limits":      "Server limits:",
	"logging":     "Logging:",
}

// helpOptions returns the parser options that shape the output of --help.
func helpOptions() []kong.Option {
	return []kong.Option{
		kong.Description(description),
		headings,
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoAppDescFormat: true, WrapUpperBound: 100}),
		kong.Help(printHelp),
		kong.PostBuild(addExitCodes),
	}
}

// printHelp lists the commands before the flags on the first page, and leaves subcommands such as
// "task claim" to the page of their parent.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	if command := ctx.Selected(); command == nil {
		options.NoExpandSubcommands = true
		options.FlagsLast = true
	} else {
		command.Group = nil // its subcommands would inherit the heading of the first page
	}
	return kong.DefaultHelpPrinter(options, ctx)
}

// exitCodeTables has the commands with too many exit codes to explain in a sentence.
var exitCodeTables = map[string][]int{
	"run": {
		exitcode.Usage, exitcode.RunTimedOut, exitcode.RunTaskFailed, exitcode.RunLost,
		exitcode.RunUnavailable, exitcode.RunFailed,
		exitcode.RunNotExecutable, exitcode.RunNotFound, exitcode.Interrupted,
	},
	"serve": {
		exitcode.Usage,
		exitcode.StorageFailed,
		exitcode.StorageHung,
		exitcode.StorageDamaged,
		exitcode.DataDirInUse,
		exitcode.Removed,
	},
	"backup":  {exitcode.Unavailable, exitcode.StorageFailed, exitcode.StorageDamaged, exitcode.DataDirInUse},
	"restore": {exitcode.StorageFailed, exitcode.StorageDamaged, exitcode.DataDirInUse},
}

// addExitCodes appends exitCodeTables to the help of their commands.
func addExitCodes(parser *kong.Kong) error {
	for _, command := range parser.Model.Children {
		codes, ok := exitCodeTables[command.Name]
		if !ok {
			continue
		}

		command.Detail += "\n\nExit codes:\n"
		for _, meaning := range exitcode.Meanings {
			if slices.Contains(codes, meaning.Code) {
				command.Detail += exitCodeLine(meaning.Code, withoutCommandNames(meaning.Text))
			}
		}
	}
	return nil
}

// withoutCommandNames turns "serve, backup: a write failed" into "a write failed".
func withoutCommandNames(meaning string) string {
	if _, rest, found := strings.Cut(meaning, ": "); found {
		return rest
	}
	return meaning
}

func exitCodeLine(code int, meaning string) string { return fmt.Sprintf("\n  %3d  %s", code, meaning) }

// allExitCodes returns the table of all exit codes.
func allExitCodes() string {
	var b strings.Builder
	for _, meaning := range exitcode.Meanings {
		b.WriteString(exitCodeLine(meaning.Code, meaning.Text))
	}
	return strings.TrimPrefix(b.String(), "\n")
}

// exitCodesCmd is the topic "doubledutch help exit-codes".
type exitCodesCmd struct{}

func (*exitCodesCmd) Help() string { return "Exit codes:\n\n" + allExitCodes() }

func (*exitCodesCmd) Run(console *cmdutil.Console) error {
	_, err := fmt.Fprintln(console.Out, allExitCodes())
	return err
}
