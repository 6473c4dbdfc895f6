package cli

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/willabides/kongplete"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/run"
	"github.com/doubledutch-lock/doubledutch/internal/cli/serve"
	"github.com/doubledutch-lock/doubledutch/internal/supervise"
)

// Main runs the program and exits.
func Main(version string) {
	cmdutil.BuildVersion = version
	if code, is := supervise.Guardian(); is {
		os.Exit(code) // this process was started by run, to watch over a command
	}
	serve.RaiseTimerSlack(startsServer, os.Args[1:]) // before the program reads any input: it may start again
	os.Exit(execute(os.Args[1:], &cmdutil.Console{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
}

// startsServer reports whether args start a server. The first of them that names a verb decides, also if it is the value of a flag.
func startsServer(args []string) bool {
	for _, arg := range args {
		if _, is := commandField(arg); is {
			return arg == "serve"
		}
	}
	return false
}

// execute does what args ask for and returns the exit code.
func execute(args []string, c *cmdutil.Console) int {
	normalizeEnvironment()
	args = translateAliases(args)
	parser := newParser(grammarFor(args), c)
	kongplete.Complete(parser, predictors()...) // a shell that asks for completions gets them, and the program ends here
	args, c.Command = run.SplitCommand(args, parser.Model)

	ctx, err := parser.Parse(args)
	if err != nil {
		return printError(c, withHint(args, explainNumberError(err)), exitcode.Usage)
	}
	err = ctx.Run(c)
	switch {
	case errors.Is(err, cmdutil.ErrSilent):
		return exitcode.Of(err)
	case err != nil:
		return printError(c, err, exitcode.Of(err))
	}
	return exitcode.OK
}

// normalizeEnvironment makes an empty environment variable the same as none, because compose files and service managers pass on empty ones for
// settings that nobody made. And it takes away the line ends that files saved on Windows leave.
func normalizeEnvironment() {
	for _, v := range os.Environ() {
		name, value, _ := strings.Cut(v, "=")
		tidy := strings.TrimRight(value, "\r\n")
		switch {
		case !strings.HasPrefix(name, cmdutil.EnvPrefix+"_"):
		case tidy == "":
			_ = os.Unsetenv(name) // it fails only for malformed names, as Setenv does
		case tidy != value:
			_ = os.Setenv(name, tidy)
		}
	}
}

// printError prints err as one sentence, with a pointer to the help if the command line was at fault.
func printError(c *cmdutil.Console, err error, code int) int {
	_, _ = fmt.Fprintf(c.Err, "doubledutch: %s\n", cmdutil.Printable(strings.ReplaceAll(err.Error(), "\n", "; ")))
	var h *hintedError
	if errors.As(err, &h) {
		_, _ = fmt.Fprintln(c.Err, h.hint)
	}
	var parse *kong.ParseError
	if errors.As(err, &parse) {
		_, _ = fmt.Fprintf(c.Err, "Run \"%s --help\" for help.\n", helpTarget(parse))
	}
	return code
}

// helpTarget is the command whose help fits the error.
func helpTarget(err *kong.ParseError) string {
	if err.Context == nil || err.Context.Selected() == nil {
		return "doubledutch"
	}
	return err.Context.Selected().FullPath()
}
