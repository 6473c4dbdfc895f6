package admin

import (
	"fmt"
	"maps"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// usageFlag is the --usage of "token ls" and "token show". It has no environment variable, which
// would change the output that scripts read.
type usageFlag struct {
	Usage bool `env:"-" help:"Show the current usage beside each quota."`
}

// request returns a GET request for path, which asks for the usage if the flag is set.
func (f usageFlag) request(path string) cmdutil.Request {
	if f.Usage {
		path += "?usage=true"
	}
	return cmdutil.Request{Path: path}
}

// printUsage prints a row for each resource that an access token uses, or has a quota for.
func printUsage(console *cmdutil.Console, tokens ...tokenResponse) error {
	table := cmdutil.NewWrappingTable(console.Out)
	table.Row("TOKEN", "RESOURCE", "USED", "QUOTA")

	for i := range tokens {
		token := &tokens[i]
		quotas := token.quotas()
		for _, resource := range slices.Sorted(maps.Keys(token.Usage)) {
			used := token.Usage[resource]
			switch quota := quotas["max_"+resource]; {
			case quota > 0:
				table.Row(cmdutil.Cell(token.Name), cmdutil.Cell(resource), fmt.Sprint(used), fmt.Sprint(quota))
			case used > 0:
				table.Row(cmdutil.Cell(token.Name), cmdutil.Cell(resource), fmt.Sprint(used), "none")
			}
		}
	}
	return table.Done()
}
