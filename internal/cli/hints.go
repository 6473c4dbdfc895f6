package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// translateAliases replaces arguments that other programs have by those that mean the same here.
func translateAliases(args []string) []string {
	switch {
	case len(args) > 0 && args[0] == "help":
		return append(append([]string(nil), args[1:]...), "--help")
	case len(args) == 1 && (args[0] == "--version" || args[0] == "-V" || args[0] == "-v"):
		return []string{"version"}
	}
	return args
}

// verbHints are for words that people try as a command, although this program has no such command.
var verbHints = map[string]string{
	"lock": `To run a command under a lock:  doubledutch run db -- ./migrate
To take a lock and keep it:     KEY=$(doubledutch acquire db)`,
	"unlock": `To give a lock back:  doubledutch release db "$KEY", with the key that acquire printed
If the key is lost:   doubledutch break db --reason "..."`,
	"status": `All locks:   doubledutch ls
One lock:    doubledutch show db
The server:  doubledutch ping, and of a cluster: doubledutch cluster status`,
	"force-release": `To force-release a lock: doubledutch break db --reason "..."`,
	"force-unlock":  `To force-release a lock: doubledutch break db --reason "..."`,
	"task resolve":  "To resolve a task: doubledutch task settle NAME done|failed|retry --token N",
	"task delete":   "To delete the record of a task: doubledutch task forget NAME",
	"token update":  "To update an access token: doubledutch token change NAME",
	"token delete":  "To delete an access token: doubledutch token revoke NAME",
	"limit delete":  "To delete a limit: doubledutch limit rm NAME",
	"list":          "To list all locks: doubledutch ls",
	"get":           "To see who has a lock: doubledutch show db",
	"start":         "To start a server: doubledutch serve",
	"server":        "To start a server: doubledutch serve",
	"exec":          "To run a command under a lock: doubledutch run db -- ./migrate",
}

// flagHints are for flags of flock, consul lock and etcdctl lock that run does not have.
var flagHints = map[string]string{
	"-o": "Instead of flock's -o, say --leftover=leave.", "--close": "Instead of flock's --close, say --leftover=leave.",
	"-F": "Leave -F out: run stays to end the command if the lock is lost.", "--no-fork": "Leave --no-fork out: run stays to end the command if the lock is lost.",
	"-u": "Leave -u out: the lock is released when the command has ended.", "--unlock": "Leave --unlock out: the lock is released when the command has ended.",
	"--try": "Instead of consul's -try, say --wait.", "--name": "Instead of consul's -name, say --reason.",
	"--child-exit-code": "Leave -child-exit-code out: the exit code is always that of the command.",
	"--pass-stdin":      "Leave -pass-stdin out: the command always has the standard input.",
	"--shell":           "Leave -shell out: there is no shell, unless you give a line to -c.",
	"--monitor-retry":   "Leave -monitor-retry out: the lock is renewed until --ttl has passed.",
	"--http-addr":       "Instead of consul's -http-addr, say --server.",
	"--token":           "Instead of consul's -token, say --api-key-file.",
	"--ca-file":         "Instead of consul's -ca-file, say --ca-cert.",
	"--endpoints":       "Instead of etcdctl's --endpoints, say --server.",
}

// hintedError is an error of a command line, with advice.
type hintedError struct {
	error
	hint string
}

func (h *hintedError) Unwrap() error { return h.error }

// Error leaves out the guess of the parser.
func (h *hintedError) Error() string {
	text, _, _ := strings.Cut(h.error.Error(), ", did you mean")
	return text
}

// withHint adds advice to an error of the parser, if there is some for args.
func withHint(args []string, err error) error {
	var parse *kong.ParseError
	if !errors.As(err, &parse) {
		return err
	}
	verb, text := cmdutil.VerbOf(args), ""
	subcommand := verb + " " + cmdutil.VerbOf(args[slices.Index(args, verb)+1:])
	switch {
	case verbHints[subcommand] != "":
		text = verbHints[subcommand]
	case parse.Context == nil || parse.Context.Selected() == nil:
		text = verbHints[verb]
	case verb == "run":
		text = runHint(args, err.Error())
	case verb == "serve":
		text = serveHint(args)
	case verb == "token":
		text = tokenHint(args)
	}
	if text == "" {
		return err
	}
	return &hintedError{err, text}
}

func runHint(args []string, message string) string {
	if strings.HasPrefix(message, "unexpected argument") {
		return "Before --, only the lock is named; all of the command comes after it: doubledutch run db -- git pull"
	}
	for _, arg := range args {
		if n, is := strings.CutPrefix(arg, "-n="); is {
			return "Instead of consul's -n, say --slots " + n + "."
		}
		name, _, _ := strings.Cut(arg, "=")
		if text := flagHints[name]; text != "" {
			return text
		}
	}
	return ""
}

// tokenHint is for people who know the HTTP interface, where the member is called rights.
func tokenHint(args []string) string {
	for _, arg := range args {
		if name, _, _ := strings.Cut(arg, "="); name == "--rights" || name == "--right" {
			return "Instead of " + name + ", say --allow, once for each right."
		}
	}
	return ""
}

// serveHint is for people who try to set a port.
func serveHint(args []string) string {
	for i, arg := range args {
		name, port, given := strings.Cut(arg, "=")
		if name != "--port" && name != "-p" {
			continue
		}
		if !given && i+1 < len(args) {
			port = args[i+1]
		}
		if port == "" || strings.Trim(port, "0123456789") != "" {
			port = "8080"
		}
		return "Instead of a port, say --listen 127.0.0.1:" + port + "."
	}
	return ""
}
