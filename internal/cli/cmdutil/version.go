package cmdutil

import (
	"runtime/debug"
	"strings"
)

// BuildVersion is set by the linker in a release build; otherwise the version comes from the module's build information.
var BuildVersion string

// Version is the version of this program: never empty, without a leading v.
func Version() string {
	if BuildVersion != "" {
		return strings.TrimPrefix(BuildVersion, "v")
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return strings.TrimPrefix(info.Main.Version, "v")
	}
	return "0.0.0-dev"
}
