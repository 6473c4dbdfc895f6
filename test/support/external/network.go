//go:build linux

package external

import (
	"context"
	"os/exec"
)

// CommandWithBrowser is exec.CommandContext for tests that start Chromium. It runs the command in a
// new network namespace, because Chromium aborts its requests whenever a host address changes, and
// other tests create and delete interfaces. Without permission to create a namespace, it runs the
// command directly; those other tests cannot run then either.
func CommandWithBrowser(ctx context.Context, program string, args ...string) *exec.Cmd {
	isolated := func(argv ...string) *exec.Cmd {
		return exec.CommandContext(ctx, "unshare", append([]string{"--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}, argv...)...)
	}
	if isolated("true").Run() != nil {
		return exec.CommandContext(ctx, program, args...)
	}
	return isolated(append([]string{program}, args...)...)
}
