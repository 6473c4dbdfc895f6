package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// versionCmd prints the version.
type versionCmd struct {
	JSON bool `name:"json" help:"Print JSON, for programs."`
}

// Run prints what this program is and what it was built with.
func (v *versionCmd) Run(c *cmdutil.Console) error {
	platform := runtime.GOOS + "/" + runtime.GOARCH
	if v.JSON {
		return cmdutil.PrintJSON(c.Out, map[string]string{"version": cmdutil.Version(), "go": runtime.Version(), "platform": platform, "revision": revision()})
	}
	_, err := fmt.Fprintf(c.Out, "doubledutch %s (%s, %s)\n", cmdutil.Version(), runtime.Version(), platform)
	return err
}

// revision is the commit that the program was built from, if the build knows.
func revision() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	return ""
}
