package cli

import (
	"context"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/posener/complete"
	"github.com/willabides/kongplete"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// The user's shell blocks while completions are fetched, so keep that short.
const (
	predictTimeout = time.Second
	predictLimit   = "200"
)

// predictors complete lock and task names from the server.
func predictors() []kongplete.Option {
	return []kongplete.Option{
		kongplete.WithPredictor("lock", predictNames("locks")),
		kongplete.WithPredictor("task", predictNames("tasks")),
	}
}

// predictNames lists names from the server that the command line, the environment or the
// configuration file selects.
func predictNames(collection string) complete.PredictFunc {
	return func(args complete.Args) []string {
		var parsed grammar
		if _, err := newParser(&parsed, &cmdutil.Console{Out: io.Discard, Err: io.Discard}).Parse(
			append([]string{"ls"}, serverArgs(args.Completed)...)); err != nil {
			return nil
		}

		parsed.Ls.Timeout = cmdutil.Duration(predictTimeout)
		server, err := parsed.Ls.Open()
		if err != nil {
			return nil
		}

		query := url.Values{"prefix": {args.Last}, "limit": {predictLimit}}
		var page struct{ Locks, Tasks []struct{ Name string } }
		if server.Get(context.Background(), "/v1/"+collection+"?"+query.Encode(), &page) != nil {
			return nil
		}

		var names []string
		for _, found := range append(page.Locks, page.Tasks...) {
			// Omit names that would need quoting.
			if cmdutil.ShellQuote(strings.ReplaceAll(found.Name, ":", "")) == strings.ReplaceAll(found.Name, ":", "") {
				names = append(names, found.Name)
			}
		}
		return names
	}
}

// serverArgs returns the arguments that select the server and the credentials.
func serverArgs(args []string) []string {
	var kept []string
	for i, arg := range args {
		name, _, hasValue := strings.Cut(arg, "=")
		switch name {
		case "--server", "--ca-cert", "--api-key", "--api-key-file", "--config",
			"--tls-client-cert", "--tls-client-key", "--tls-server-cert":
			kept = append(kept, arg)
			if !hasValue && i+1 < len(args) {
				kept = append(kept, args[i+1])
			}
		}
	}
	return kept
}
