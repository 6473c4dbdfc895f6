package serve

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// setByRun are the variables that run sets for its command, which may be a server.
var setByRun = []string{"LOCK", "TOKEN", "PERMIT", "KEY", "EXPIRES_FD", "LOST_FD", "MAIN", "OUTER_KEY_FILES", "TASK", "TASK_ATTEMPT", "TASK_KEY", "TASK_KEY_FILE", "TASK_TOKEN", "SERVER_FROM_RUN"}

// serviceLink matches the variables that Kubernetes sets in every container for services with names like doubledutch: DOUBLEDUTCH_PORT=tcp://…,
// but not DOUBLEDUTCH_PORT=8080, which people hope to be that of the server.
var serviceLink = regexp.MustCompile(`^[^=]*(_SERVICE_(HOST|PORT)|_PORT=[a-z]+://|_PORT_[0-9]+_)`)

// UnknownVariables returns the variables with the prefix of this program that belong to no flag, for a warning. If a name is nearly that of a
// flag of the server, it is an error: a server whose key has a misspelt variable would be open to all.
func UnknownVariables(app *kong.Application, environ []string) (strays []string, err error) {
	known := map[string]bool{}
	var mine []string
	for _, name := range setByRun {
		known[cmdutil.EnvPrefix+"_"+name] = true
	}
	_ = kong.Visit(app, func(node kong.Visitable, next kong.Next) error {
		if f, ok := node.(*kong.Flag); ok {
			for _, name := range f.Envs {
				known[name] = true
			}
		}
		return next(nil)
	})
	for _, f := range cmdutil.FindCommand(app.Node, "serve").Flags {
		mine = append(mine, f.Envs...)
	}
	for _, v := range environ {
		name, _, _ := strings.Cut(v, "=")
		if !strings.HasPrefix(name, cmdutil.EnvPrefix+"_") || known[name] || serviceLink.MatchString(v) {
			continue
		}
		if i := slices.IndexFunc(mine, func(other string) bool { return nearMiss(name, other) }); i >= 0 {
			return nil, fmt.Errorf("there is no environment variable %s; it is written %s", name, mine[i])
		}
		strays = append(strays, name)
	}
	slices.Sort(strays)
	return strays, nil
}

// nearMiss reports whether two names differ in nothing but underscores, or in one letter.
func nearMiss(a, b string) bool {
	a, b = strings.ReplaceAll(a, "_", ""), strings.ReplaceAll(b, "_", "")
	if len(a) > len(b) {
		a, b = b, a
	}
	start := 0
	for start < len(a) && a[start] == b[start] {
		start++
	}
	if len(a) == len(b) {
		return start == len(a) || a[start+1:] == b[start+1:]
	}
	return a[start:] == b[start+1:]
}
