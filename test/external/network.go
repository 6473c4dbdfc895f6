//go:build linux

package external

import (
	"context"
	"os/exec"
)

// CommandWithBrowser is exec.CommandContext for tests that start Chromium. They get a network of their own, which has only loopback: Chromium
// gives up its requests whenever an address of the machine comes or goes, and other tests make and remove networks meanwhile. Where this user
// may not have such a network, those tests make none either.
func CommandWithBrowser(ctx context.Context, program string, args ...string) *exec.Cmd {
	apart := func(argv ...string) *exec.Cmd {
		return exec.CommandContext(ctx, "unshare", append([]string{"--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}, argv...)...)
	}
	if apart("true").Run() != nil {
		return exec.CommandContext(ctx, program, args...)
	}
	return apart(append([]string{program}, args...)...)
}
