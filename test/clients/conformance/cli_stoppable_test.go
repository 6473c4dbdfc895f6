//go:build linux

package conformance

import (
	"errors"
	"slices"
	"strings"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// stoppableOnce runs a task whose command exits with 0. The maximum holding time is --max-runtime.
func (d *cliDriver) stoppableOnce(r request) reply {
	argv := []string{serverBinary, "run", "--once=" + r["name"].(string), "--ttl=" + flagValue(r["ttl"])}
	if limit := r["max_hold"]; limit != nil {
		argv = append(argv, "--max-runtime="+flagValue(limit))
	}

	script := `trap 'exit 0' TERM; echo started; while :; do sleep 0.2; done`
	if r["obeys"] != true {
		argv = append(argv, "--on-lost=warn", "--stop-wait=forever")
		script = `trap 'exit 0' TERM; echo started; sleep ` + flagValue(r["linger"])
	}

	connection := cliHandle[cliClient](d, r["client"]).flags[1:] // run has no --json
	argv = slices.Concat(argv, connection, []string{"--", "sh", "-c", script})
	stdout, stderr := new(harness.Output), new(harness.Output)
	run, err := harness.Start(harness.Command{Argv: argv, Env: d.env, Stdout: stdout, Stderr: stderr})
	if err != nil {
		return reply{"error": "other", "message": err.Error()}
	}

	if r["shutdown"] == true {
		_ = harness.Poll(hang, pollInterval, func() error { // without a start, the exit code is wrong
			if !strings.Contains(stdout.String(), "started") {
				return errors.New("the command has not started")
			}
			return nil
		})
		_ = run.Signal(syscall.SIGTERM)
	}

	select {
	case <-run.Ended():
	case <-d.ctx.Done():
		run.KillAll()
		<-run.Ended()
	}

	switch run.Code() {
	case exitcode.RunTimedOut:
		return reply{"error": "lost", "message": stderr.String()}
	case 128 + int(syscall.SIGTERM):
		return reply{"error": "cancelled", "message": stderr.String()}
	}
	return commandResult{code: run.Code(), stderr: stderr.String()}.reply(reply{})
}
