//go:build clients

package conformance

import (
	"os/exec"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

func init() {
	for _, variant := range []string{"threads", "asyncio"} {
		start := func(t *testing.T, env []string) transport {
			cmd := exec.Command(prereq.Tool(t, "python3"), "-B", "-m", "tests.conformance_driver", variant)
			cmd.Dir = "../../clients/python"
			return startProcess(t, cmd, env)
		}
		register(driver{name: "python-" + variant, reusableAfterClose: true, actsAsApplication: true, start: start})
	}
}
