//go:build linux

package conformance

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// A cliHolder is a "run" that holds a lease of a supervised scenario. Its work ignores a loss, and
// lasts until the step "release" closes its input.
type cliHolder struct {
	cmd    *exec.Cmd
	input  io.Closer
	stderr harness.Output
}

// handleSupervised carries out a request that concerns a cliHolder. It returns nil for any other.
func (d *cliDriver) handleSupervised(r request) reply {
	if r["op"] == "acquire" {
		if c := cliHandle[cliClient](d, r["client"]); c.supervised {
			return d.startHolder(c, r)
		}
		return nil
	}

	lease, _ := d.handles.Load(r["lease"])
	holder, isHolder := lease.(*cliHolder)
	switch {
	case !isHolder:
		return nil
	case r["op"] == "await_loss":
		return holder.awaitLoss()
	case r["op"] == "release":
		return holder.release()
	}
	return reply{"error": "unsupported"}
}

// startHolder returns when the command has printed a line, which it does once it holds the lock.
func (d *cliDriver) startHolder(c cliClient, r request) reply {
	flags := append(slices.Clone(c.flags[1:]), "--ttl="+flagValue(r["ttl"])) // run has no --json
	work := []string{"--on-lost=warn", "--", "sh", "-c", "echo started; exec cat"}
	args := slices.Concat([]string{"run", r["lock"].(string)}, flags, work)

	holder := &cliHolder{cmd: exec.CommandContext(d.ctx, serverBinary, args...)}
	holder.cmd.Env = append(os.Environ(), d.env...)
	if err := holder.start(); err != nil {
		return reply{"error": "other", "message": err.Error() + "\n" + holder.stderr.String()}
	}
	d.handles.Store(r["lease"], holder)
	return reply{}
}

func (h *cliHolder) start() (err error) {
	h.cmd.Stderr = &h.stderr
	if h.input, err = h.cmd.StdinPipe(); err != nil {
		return err
	}
	stdout, err := h.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := h.cmd.Start(); err != nil {
		return err
	}

	_, err = bufio.NewReader(stdout).ReadString('\n')
	return err
}

func (h *cliHolder) hasReportedLoss() bool { return strings.Contains(h.stderr.String(), "lost") }

func (h *cliHolder) awaitLoss() reply {
	err := harness.Poll(hang/2, pollInterval, func() error {
		if !h.hasReportedLoss() {
			return errors.New("the command has reported no loss: " + h.stderr.String())
		}
		return nil
	})
	if err != nil {
		return reply{"error": "other", "message": err.Error()}
	}
	return reply{}
}

// release ends the work, and waits for the command to exit.
func (h *cliHolder) release() reply {
	_ = h.input.Close()
	_ = h.cmd.Wait() // with --on-lost=warn, the exit code does not show a loss

	if h.hasReportedLoss() {
		return reply{"error": "lost", "message": h.stderr.String()}
	}
	return commandResult{code: h.cmd.ProcessState.ExitCode(), stderr: h.stderr.String()}.reply(reply{})
}
