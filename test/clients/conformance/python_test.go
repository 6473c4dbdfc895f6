//go:build clients && linux

package conformance

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
)

func init() {
	for _, variant := range []string{"threads", "asyncio"} {
		start := func(t *testing.T, env []string) transport { return startProcess(t, drivers.Python(t, variant), env) }
		exempt := map[string]string{"sessions/own key": "a lock in a session cannot have a lock key of the application"}
		if variant == "asyncio" {
			exempt["max_hold/failure of a hung task"] = "the cancelled function may have left work running in a pool"
		} else {
			exempt["readiness/close aborts"] = "the probe's daemon thread ends with its timeout"
		}
		register(driver{
			name: "python-" + variant, reusableAfterClose: true, actsAsApplication: true,
			diesOfShutdown: variant == "threads", start: start, exempt: exempt,
		})
	}
}
