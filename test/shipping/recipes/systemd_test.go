//go:build linux && clients

package recipes

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// service reports its start and each reload. SIGTERM ends it.
const service = `#!/bin/sh
trap 'echo service reloaded' HUP
echo service started
while :; do sleep 1; done
`

// installedUnit returns a unit of deploy/ with the paths of programs that exist.
func installedUnit(t *testing.T, name string) string {
	t.Helper()
	scheduler := filepath.Join(t.TempDir(), "scheduler")
	if err := harness.WriteProgram(scheduler, service); err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer("/usr/local/bin/doubledutch", program, "ExecStart=doubledutch", "ExecStart="+program,
		"/usr/local/bin/scheduler", scheduler).Replace(readFile(t, "../../../deploy/"+name))
}

func TestSystemdAcceptsTheUnits(t *testing.T) {
	analyze := prereq.Tool(t, "systemd-analyze")
	for name, text := range map[string]string{
		"singleton.service":    installedUnit(t, "singleton.service"),
		"nightly-loop.service": installedUnit(t, "nightly-loop.service"),
		"doubledutch.service":  installedUnit(t, "doubledutch.service") + installedUnit(t, "doubledutch-cluster.conf"),
	} {
		// An unknown setting is only a warning, so the output counts too.
		out, err := exec.Command(analyze, "verify", "--man=no", writeFile(t, filepath.Join(t.TempDir(), name), text)).CombinedOutput()
		if err != nil || strings.Contains(string(out), name) {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}

// The test does what systemd does for "systemctl start", "reload" and "stop".
func TestSingletonUnitReloadsAndStopsCleanly(t *testing.T) {
	prereq.Tool(t, "pgrep")
	// Under nohup, the service would inherit an ignored SIGHUP. A caught one is reset, as by systemd.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	unit := map[string]string{}
	for line := range strings.Lines(installedUnit(t, "singleton.service")) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		unit[key] = value
	}
	env := []string{"DOUBLEDUTCH_SERVER=http://" + document.Start(t, program).Address}
	startUntil := func(output string) process {
		p := start(t, env, strings.Fields(unit["ExecStart"])...)
		harness.Eventually(t, output, func() bool { return strings.Contains(p.log.String(), output) })
		return p
	}
	reload := func(p process) {
		pid, err := p.Pid()
		if err != nil {
			t.Fatal(err)
		}
		if start(t, []string{fmt.Sprint("MAINPID=", pid)}, "sh", "-c", strings.ReplaceAll(unit["ExecReload"], "$$", "$")).wait(t) != 0 {
			t.Error("the reload failed")
		}
	}
	stop := func(p process) {
		if err := p.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if code := p.wait(t); !slices.Contains(strings.Fields(unit["SuccessExitStatus"]), strconv.Itoa(code)) {
			t.Errorf("a stop ends with exit code %d, which counts as a failure", code)
		}
	}

	active := startUntil("service started")
	standby := startUntil("waiting")
	stop(startUntil("waiting"))

	reload(standby)
	reload(active)
	harness.Eventually(t, "the service reloads", func() bool { return strings.Contains(active.log.String(), "service reloaded") })

	stop(active)
	harness.Eventually(t, "the standby takes over", func() bool { return strings.Contains(standby.log.String(), "service started") })
	stop(standby)
}
