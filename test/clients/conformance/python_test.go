//go:build clients

package conformance

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
)

func init() {
	for _, variant := range []string{"threads", "asyncio"} {
		start := func(t *testing.T, env []string) transport { return startProcess(t, drivers.Python(t, variant), env) }
		register(driver{
			name: "python-" + variant, reusableAfterClose: true, actsAsApplication: true, start: start,
			exempt: map[string]string{"sessions/own key": "a lock in a session cannot have a lock key of the application"},
		})
	}
}
