//go:build linux

package conformance

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// This file has the steps for jobs that run by themselves. README.md describes them.

// workScript is the work of every scheduled job, in the directory $0. It leaves the driver's streams alone.
const workScript = `
exec </dev/null >/dev/null 2>&1
echo started >>"$0/starts"
while [ -e "$0/hold" ]; do sleep 0.1; done
[ ! -e "$0/fail" ]`

// jobs is the state of a scenario's jobs.
type jobs struct {
	connect     request          // the request that creates the client of a replica
	startDriver func() transport // starts another process of the driver

	dir      string               // of workScript; created on first use
	replicas map[string]transport // by the handle of their client
}

// performJobStep carries out a step that concerns a job.
func (r *run) performJobStep(step request, want any) reply {
	letter := cmp.Or(convert[string](pop(step, "replica")), "a")
	replica := r.name + "#replica-" + letter
	task := "/v1/tasks/" + url.PathEscape(convert[string](step["name"]))

	switch step["op"] {
	case "schedule":
		step["command"] = []string{"sh", "-c", workScript, r.workDir()}
		return r.launch(replica, step, want)
	case "lead":
		step["value"], step["lease"] = letter, r.name+"#"+letter
		step["journal"], step["hold"] = filepath.Join(r.workDir(), "journal"), filepath.Join(r.workDir(), "hold")
		return r.launch(replica, step, want)
	case "journal":
		return r.checkJournal(step)
	case "stop":
		got := r.jobs.replicas[replica](request{"op": "stop", "job": replica + "-job"})
		if got["error"] != nil || step["background"] != nil {
			return got
		}
		return r.awaitJob(replica)
	case "await_stop":
		return r.awaitJob(replica)
	case "job_state":
		return reply{"ended": len(r.pending[replica]) > 0}
	case "job_status":
		return r.awaitStatus(replica, want)
	case "crash":
		delete(r.pending, replica)
		step["job"] = replica + "-job"
		if got := r.jobs.replicas[replica](step); got["error"] == "unsupported" {
			return got
		}
		delete(r.jobs.replicas, replica)
	case "work":
		r.setWorkFlag("fail", step["fail"] == true)
		r.setWorkFlag("hold", step["hold"] == true)
	case "starts":
		got := r.checkCount(step, r.countStarts)
		got["starts"] = r.countStarts() // for the message of a failure
		return got
	case "claims":
		isOther := func(sent string) bool { return sent != "POST "+task }
		return r.checkCount(step, func() int { return len(slices.DeleteFunc(r.proxies[0].received(), isOther)) })
	case "asks":
		answered := response{Method: http.MethodPost, Path: task + "/due", Status: http.StatusOK}
		return r.checkCount(step, func() int { return r.proxies[0].countSent(answered) })
	case "logged":
		var lines reply
		if got := r.checkCount(step, func() int {
			lines = r.linesAbout(replica, step["name"].(string))
			return len(lines["levels"].([]any))
		}); got["error"] != nil {
			return got
		}
		return lines
	case "operator":
		return r.http(http.MethodPost, task+"/"+step["action"].(string), request{})
	case "each_time_once":
		return r.compareStartsWithRuns(r.http(http.MethodGet, task+"/history", nil))
	}
	return reply{}
}

// launch starts a job in the background, or if the step wants an error, waits for its rejection.
func (r *run) launch(replica string, step request, want any) reply {
	if want != nil {
		return r.await(r.startJob(replica, replica+"-rejected", step))
	}
	r.pending[replica] = r.startJob(replica, replica+"-job", step)
	return reply{}
}

// startJob starts a job in a replica, and returns where the reply arrives when the job has ended.
func (r *run) startJob(replica, job string, step request) chan reply {
	send := r.connectReplica(replica, pop(step, "own_process") != nil)
	step["client"] = replica
	step["job"] = job

	result := make(chan reply, 1)
	go func() {
		got := send(step)
		got["request"] = step
		result <- got
	}()
	return result
}

// connectReplica returns the driver of a replica, and creates the replica's client on first use.
func (r *run) connectReplica(replica string, ownProcess bool) transport {
	if send := r.jobs.replicas[replica]; send != nil {
		return send
	}

	send := r.send
	if ownProcess {
		send = r.jobs.startDriver()
	}

	connect := maps.Clone(r.jobs.connect)
	connect["client"] = replica
	if got := send(connect); got["error"] != nil {
		r.t.Fatalf("connect: %v", got)
	}
	r.jobs.replicas[replica] = send
	return send
}

// stopJobs ends the jobs that the scenario has left running, and closes the replicas' clients.
func (r *run) stopJobs() {
	for replica, send := range r.jobs.replicas {
		r.setWorkFlag("hold", false)
		if r.pending[replica] != nil {
			send(request{"op": "stop", "job": replica + "-job"})
			r.awaitJob(replica)
		}
		send(request{"op": "close", "client": replica})
	}
}

// awaitJob waits until the job of a replica has ended.
func (r *run) awaitJob(replica string) reply {
	defer delete(r.pending, replica)
	return r.await(r.pending[replica])
}

// awaitStatus waits until the status of a replica's job matches want, and returns it with its last error as
// the message. The driver may not know the job at first.
func (r *run) awaitStatus(replica string, want any) (got reply) {
	// After a timeout, the caller reports how the last reply differs.
	_ = harness.Poll(hang/2, pollInterval, func() error {
		got = r.jobs.replicas[replica](request{"op": "job_status", "job": replica + "-job"})
		got["has_error"] = got["last_error"] != nil
		if got["error"] != "unsupported" && !matches(got, want) {
			return errors.New("the status differs")
		}
		return nil
	})

	got["message"] = cmp.Or(got["message"], got["last_error"])
	return got
}

// linesAbout returns the levels of the lines that a replica has logged about a job, and their text as
// the message.
func (r *run) linesAbout(replica, job string) reply {
	got := r.jobs.replicas[replica](request{"op": "log", "client": replica})

	levels := []any{}
	var text strings.Builder
	for _, line := range convert[[]logLine](pop(got, "lines")) {
		if strings.Contains(line.Message, job) {
			levels = append(levels, line.Level)
			text.WriteString(line.Message + "\n")
		}
	}

	got["levels"] = levels
	got["message"] = cmp.Or(convert[string](got["message"]), text.String())
	return got
}

func (r *run) workDir() string {
	if r.jobs.dir == "" {
		r.jobs.dir = r.t.TempDir()
	}
	return r.jobs.dir
}

// setWorkFlag creates or removes one of the files that workScript looks for.
func (r *run) setWorkFlag(name string, isSet bool) {
	path := filepath.Join(r.workDir(), name)
	if isSet {
		check(r.t, os.WriteFile(path, nil, 0o600))
	} else {
		check(r.t, os.RemoveAll(path))
	}
}

// countStarts returns how often the work has started, in all replicas together.
func (r *run) countStarts() int {
	starts, _ := os.ReadFile(filepath.Join(r.workDir(), "starts")) // missing before the first start
	return strings.Count(string(starts), "\n")
}

// checkJournal waits until the functions of lead have written as many lines as the step has, and
// compares them.
func (r *run) checkJournal(step request) reply {
	if step["finish"] != nil {
		r.setWorkFlag("hold", false)
	}

	want := convert[[]string](step["lines"])
	var lines []string
	got := r.awaitProxy(func() bool {
		text, _ := os.ReadFile(filepath.Join(r.workDir(), "journal")) // missing before the first term
		lines = strings.Split(string(text), "\n")
		lines = lines[:len(lines)-1] // the last one is empty or incomplete
		return len(lines) >= len(want)
	})

	if step["more"] != nil {
		lines = lines[:min(len(lines), len(want))]
	}
	if !slices.Equal(lines, want) {
		return reply{"error": "other", "message": fmt.Sprintf("the journal has %q (%v)", lines, got)}
	}
	return got
}

// compareStartsWithRuns fails if a task's history has a gap, or if the work has not started exactly
// once for each scheduled time that has succeeded.
func (r *run) compareStartsWithRuns(history reply) reply {
	succeeded := map[any]bool{}
	for _, past := range convert[[]reply](history["runs"]) { // the newest comes first
		if past["outcome"] == "succeeded" {
			succeeded[past["scheduled"]] = true
		} else if len(succeeded) > 0 {
			return reply{"error": "other", "message": fmt.Sprintf("a run has not succeeded: %v", past)}
		}
	}

	if starts := r.countStarts(); starts != len(succeeded) {
		return reply{"error": "other", "message": fmt.Sprintf("%d starts for the times %v", starts, succeeded)}
	}
	return reply{}
}
