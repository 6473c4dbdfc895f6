//go:build linux && release

package container

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// testTemporaryStorage checks which of the engine's mounts the server reports as temporary.
func (e *engine) testTemporaryStorage(t *testing.T) {
	for name, test := range map[string]struct {
		flags  []string
		reason string // "" if the storage is persistent
	}{
		"no volume":      {nil, "in an anonymous volume"},
		"a named volume": {[]string{"--volume=persistent:/data"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			isTemporary := test.reason != ""
			if !isTemporary {
				prereq.TempDirOnDisk(t)
			}

			c := e.runWithoutVolume(t, test.flags...)
			findings := curl(t, c.url("/v1/findings"))
			log := c.log()
			c.stop()

			if strings.Contains(findings, `"kind":"temporary_data"`) != isTemporary {
				t.Errorf("want the notice: %v; the findings are %s", isTemporary, findings)
			}
			if strings.Contains(log, "the data directory is temporary") != isTemporary {
				t.Errorf("want the warning: %v; the log is:\n%s", isTemporary, log)
			}
			if !strings.Contains(log, test.reason) {
				t.Errorf("the log lacks the reason %q:\n%s", test.reason, log)
			}
		})
	}
}
