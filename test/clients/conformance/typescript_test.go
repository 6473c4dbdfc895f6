//go:build clients && linux

package conformance

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
)

func init() {
	start := func(t *testing.T, env []string) transport { return startProcess(t, drivers.TypeScript(t), env) }
	register(driver{name: "typescript", actsAsApplication: true, start: start})
}
