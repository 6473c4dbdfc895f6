//go:build linux

package conformance

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// schedule runs "run --loop" until it exits. Like the libraries, it lets an attempt finish after a stop.
func (d *cliDriver) schedule(r request) reply {
	argv := []string{serverBinary, "run", r["name"].(string), "--loop", "--stop-wait=forever"}
	for field, v := range r {
		switch field {
		case "op", "client", "job", "name", "command":
		case "every", "cron", "ttl", "max_attempts", "retry_delay", "start_within", "overdue_after":
			argv = append(argv, "--"+strings.ReplaceAll(field, "_", "-")+"="+flagValue(v))
		default:
			return reply{"error": "unsupported"}
		}
	}
	connection := cliHandle[cliClient](d, r["client"]).flags[1:] // run has no --json
	argv = slices.Concat(argv, connection, []string{"--"}, convert[[]string](r["command"]))

	stderr := new(harness.Output)
	d.handles.Store(logOf{r["client"]}, stderr)
	loop, err := harness.Start(harness.Command{Argv: argv, Env: d.env, Stderr: stderr})
	if err != nil {
		return reply{"error": "other", "message": err.Error()}
	}

	select {
	case <-loop.Ended():
	case <-d.ctx.Done():
		killWithChildren(loop)
	case op := <-jobRequests(&d.handles, r["job"]):
		if op == "crash" {
			killWithChildren(loop)
		} else {
			_ = loop.Signal(syscall.SIGTERM)
		}
	}
	<-loop.Ended()

	if loop.Code() == exitcode.RunFailed {
		return reply{"error": "rejected", "message": stderr.String()}
	}
	return commandResult{code: loop.Code(), stderr: stderr.String()}.reply(reply{})
}

// log returns what the latest loop of a client has printed.
func (d *cliDriver) log(r request) reply {
	var lines []logLine
	for message := range strings.Lines(cliHandle[*harness.Output](d, logOf{r["client"]}).String()) {
		switch {
		case strings.HasSuffix(message, " is scheduled\n"): // a loop prints that even without a description
		case strings.Contains(message, "warning: "):
			lines = append(lines, logLine{Level: "warning", Message: message})
		default:
			lines = append(lines, logLine{Level: "ordinary", Message: message})
		}
	}
	return reply{"lines": lines}
}

// killWithChildren kills a loop as the failure of its host would. The child that holds the claim is
// in a session of its own, and would otherwise finish its attempt.
func killWithChildren(loop *harness.Process) {
	pid, _ := loop.Pid() // fails only for a wrapped process
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		children, _ := os.ReadFile(list) // the thread may have exited
		for field := range strings.FieldsSeq(string(children)) {
			if child, err := strconv.Atoi(field); err == nil {
				_ = syscall.Kill(child, syscall.SIGKILL)
			}
		}
	}
	loop.KillAll()
}
