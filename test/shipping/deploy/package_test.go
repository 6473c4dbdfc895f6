//go:build linux && release

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// fakeSystemctl stands in for systemctl. The file "state" has the service's state, and the file
// "after" its state after a restart.
const fakeSystemctl = `#!/bin/sh
cd "$(dirname "$0")"
case "$*" in
"is-active --quiet "*) [ "$(cat state)" = active ] ;;
"is-active "*) cat state; [ "$(cat state)" = active ] ;;
"--no-block restart "*) echo restarted >> log; cat after > state ;;
esac
`

// An upgrade restarts a running server, including one that is waiting for its peers. The script
// finishes whether or not the server becomes ready, and says if it has not.
func TestPackageUpgradeNeverBlocks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		state, after    string
		restarts, warns bool
	}{
		{"active", "active", true, false},
		{"active", "activating", true, true}, // no quorum
		{"active", "failed", true, true},
		{"activating", "activating", true, true},
		{"activating", "active", true, false},
		{"inactive", "inactive", false, false},
		{"failed", "failed", false, false},
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"systemctl": fakeSystemctl, "sleep": "#!/bin/sh\n", "useradd": "#!/bin/sh\n", "install": "#!/bin/sh\n", "state": c.state + "\n", "after": c.after + "\n", "log": "",
		} {
			if err := harness.WriteProgram(filepath.Join(dir, name), text); err != nil {
				t.Fatal(err)
			}
		}
		script := strings.NewReplacer("/run/systemd/system", dir, "/etc/", dir+"/etc/").Replace(mustRead(t, root+"/deploy/package/installed.sh"))
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script, "postinst", "configure", "1.0.0")
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("%s, then %s: %v\n%s", c.state, c.after, err, out)
		}
		if got := mustRead(t, filepath.Join(dir, "log")) != ""; got != c.restarts {
			t.Errorf("%s, then %s: restarted: %v", c.state, c.after, got)
		}
		if got := strings.Contains(string(out), "not ready yet"); got != c.warns {
			t.Errorf("%s, then %s: got output %q", c.state, c.after, out)
		}
	}
}
