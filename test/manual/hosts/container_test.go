//go:build linux && clients

package hosts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// requestWork is the step of a job's script that lasts until the test lets it finish.
const requestWork = `curl --silent --show-error "$WORK_URL"`

// startLastNightsRun makes a new nightly job due at any time of day. A trigger would do that too,
// but a manual run has no retry.
const startLastNightsRun = "DOUBLEDUTCH_START_WITHIN=24h"

// containerCommand returns the CMD of the cron guide's Dockerfile, as the first process of a PID
// namespace. Its private /usr/local/bin has the binary, and the job with the given script.
// stopWait replaces the value of --stop-wait, so that no test depends on the machine's speed.
func containerCommand(t *testing.T, script, stopWait string) harness.Command {
	prereq.Tool(t, "curl")
	unshare := []string{prereq.Tool(t, "unshare"), "--map-root-user", "--pid", "--mount-proc", "--kill-child"}
	if output, err := exec.Command(unshare[0], append(unshare[1:], "true")...).CombinedOutput(); err != nil {
		prereq.Missing(t, fmt.Sprintf("a PID namespace (%v: %s)", err, output))
	}

	dir := t.TempDir()
	must(t, os.Symlink(program, filepath.Join(dir, "doubledutch")))
	must(t, os.WriteFile(filepath.Join(dir, "nightly-job"), []byte("#!/bin/sh\n"+script+"\n"), 0o700))

	saveExample(t, "docs/guides/cron.md", "loop-container", filepath.Join(dir, "Dockerfile"))
	dockerfile, err := os.ReadFile(filepath.Join(dir, "Dockerfile"))
	must(t, err)
	_, list, _ := strings.Cut(string(dockerfile), "CMD ")
	var argv []string
	must(t, json.Unmarshal([]byte(list), &argv))

	flag := slices.Index(argv, "--stop-wait")
	if flag < 0 {
		t.Fatalf("the guide's command has no --stop-wait: %q", argv)
	}
	argv[flag+1] = stopWait

	return harness.Command{
		Wrap: append(unshare, "sh", "-c", `mount --bind "$0" /usr/local/bin && exec "$@"`, dir),
		Argv: argv,
		Env:  []string{"PATH=/usr/local/bin:" + os.Getenv("PATH")},
	}
}

func TestContainerFinishesItsRunWhenItIsStopped(t *testing.T) {
	t.Parallel()
	testReplacement(t, "nightly", containerCommand(t, requestWork, "1h"))
}

func TestContainersSuccessorRetriesAnInterruptedRun(t *testing.T) {
	t.Parallel()
	server := startServer(t)

	command := containerCommand(t, requestWork, "1ms")
	command.Env = append(command.Env, startLastNightsRun, "DOUBLEDUTCH_RETRY_DELAY=1s")

	old := startReplica(t, server, command)
	old.awaitWork(t)
	must(t, old.Signal(syscall.SIGTERM))
	harness.Eventually(t, "the old container exits", old.IsGone)

	if code := old.Code(); code != 0 {
		t.Errorf("the old container exited with code %d, want 0", code)
	}
	if reports := old.count("fail"); reports != 1 {
		t.Errorf("the old container reported %d failed attempts, want 1", reports)
	}

	successor := startReplica(t, server, command)
	finish := successor.awaitWork(t)
	finish()
	successor.await(t, "the new container completes the run", func() bool { return successor.count("complete") == 1 })
}

func TestContainerReapsOrphans(t *testing.T) {
	t.Parallel()
	command := containerCommand(t, "setsid "+requestWork+" &\necho daemon $!", "1ms")
	command.Env = append(command.Env, startLastNightsRun, "DOUBLEDUTCH_LEFTOVER=leave")

	container := startReplica(t, startServer(t), command)
	endDaemon := container.awaitWork(t)
	daemonLine := regexp.MustCompile(`daemon (\d+)\n`)
	container.await(t, "the job names its daemon", func() bool { return daemonLine.MatchString(container.output.String()) })

	loop, err := container.Pid()
	must(t, err)
	statusFile := fmt.Sprintf("/proc/%d/root/proc/%s/status", loop, daemonLine.FindStringSubmatch(container.output.String())[1])
	container.await(t, "the loop inherits the daemon", func() bool {
		status, err := os.ReadFile(statusFile)
		must(t, err)
		return strings.Contains(string(status), "PPid:\t1\n")
	})

	endDaemon()

	container.await(t, "the loop reaps the daemon", func() bool {
		_, err := os.Stat(statusFile)
		return err != nil && !container.IsGone()
	})
}
