package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

type versionCmd struct {
	JSON bool `name:"json" help:"Print the version as JSON."`
}

func (v *versionCmd) Run(console *cmdutil.Console) error {
	platform := runtime.GOOS + "/" + runtime.GOARCH
	if v.JSON {
		return cmdutil.PrintJSON(console.Out, map[string]string{
			"version":  cmdutil.Version(),
			"go":       runtime.Version(),
			"platform": platform,
			"revision": revision(),
		})
	}
	_, err := fmt.Fprintf(console.Out, "doubledutch %s (%s, %s)\n", cmdutil.Version(), runtime.Version(), platform)
	return err
}

// revision returns the commit that the binary was built from, or "" if it is unknown.
func revision() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, setting := range info.Settings {
		if setting.Key == "vcs.revision" {
			return setting.Value
		}
	}
	return ""
}
