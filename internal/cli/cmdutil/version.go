package cmdutil

import (
	"runtime/debug"
	"strings"
)

// BuildVersion is the version of a release build. If it is empty, Version uses the module's build
// information.
var BuildVersion string

// Version returns the version of this binary, without a leading v. It is never empty.
func Version() string {
	if BuildVersion != "" {
		return strings.TrimPrefix(BuildVersion, "v")
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return strings.TrimPrefix(info.Main.Version, "v")
	}
	return "0.0.0-dev"
}
