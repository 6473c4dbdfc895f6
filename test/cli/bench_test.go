package cli_test

import (
	"encoding/json"
	"errors"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// benchFor are the flags for a short run.
var benchFor = []string{"--connections", "3", "--duration", "600ms"}

func TestBenchPrintsATable(t *testing.T) {
	t.Parallel()
	r := startServer(t, doubledutch(t, "--volatile", "--api-key", "open"))
	for workload, rows := range map[string][]string{
		"pairs":   {"pair ", "acquire ", "release ", "fairness"},
		"handoff": {"handoff ", "release ", "fairness"},
		"hold":    {"take: acquire ", "renew ", "release ", "take:\n", "renew:\n"},
		"wait":    {"park ", "stay: renew ", "drain: handoff ", "drain: release "},
	} {
		args := append([]string{"bench", workload, "--api-key", "open", "--server-pid", strconv.Itoa(r.cmd.Process.Pid)}, benchFor...)
		switch workload {
		case "hold":
			args = append(args, "--locks", "30", "--rate", "100")
		case "pairs", "handoff":
			args = append(args, "--warm-up", "100ms")
		}
		out := r.client(args...).check(exitcode.OK, workload+", 3 connections to "+r.url+" (DoubleDutch "+cmdutil.Version()+", one node, in memory, interface v1)").out
		for _, want := range append(rows, "PER SECOND", "P99.9", "none", "client CPU", "server CPU", "server memory") {
			if !strings.Contains(out, want) {
				t.Errorf("%s does not print %q:\n%s", workload, want, out)
			}
		}
	}
	r.client("ls", "--api-key", "open", "--json").check(exitcode.OK, `"locks": []`)
}

// The output is a loadgen.Report, and the help documents each of its fields.
func TestBenchJSON(t *testing.T) {
	t.Parallel()
	r := startServer(t, doubledutch(t, "--volatile"))
	args := []string{"bench", "handoff", "--json", "--interface", "text", "--warm-up", "0", "--server-pid", strconv.Itoa(r.cmd.Process.Pid)}
	out := r.client(append(args, benchFor...)...).check(exitcode.OK, `"phases": [`).out
	var report loadgen.Report
	d := json.NewDecoder(strings.NewReader(out))
	d.DisallowUnknownFields()
	if err := d.Decode(&report); err != nil || report.Workload != loadgen.Handoff || report.Phases[0].Operations == 0 || report.Phases[0].ServerCPU == nil {
		t.Fatalf("%v in %s", err, out)
	}
	members := regexp.MustCompile(`"(\w+)":`).FindAllStringSubmatch(out, -1)
	if len(members) < 30 {
		t.Fatalf("only %d members were found", len(members))
	}
	help := r.client("bench", "--help").check(exitcode.OK, "Each phase has these fields").out
	for _, m := range members {
		if !regexp.MustCompile(`\b` + m[1] + `\b`).MatchString(help) {
			t.Errorf("the help of bench does not document %q", m[1])
		}
	}
}

func TestBenchRejectsInvalidSettings(t *testing.T) {
	t.Parallel()
	a, b := startServer(t, doubledutch(t, "--volatile")), startServer(t, doubledutch(t, "--volatile", "--api-key", "open"))
	for _, tt := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"pairs", "--server", closedAddress[0]}, exitcode.Unavailable, "cannot reach " + closedAddress[0] + ": is the server running?"},
		{[]string{"pairs", "--server", a.url + "," + closedAddress[0]}, exitcode.Unavailable, "cannot reach " + closedAddress[0]},
		{[]string{"pairs", "--server", b.url}, exitcode.Failure, "API key"},
		{[]string{"pairs", "--api-key", "open", "--server", a.url + ", " + b.url}, exitcode.Usage, "belong to different clusters"},
		{[]string{"pairs", "--server", ","}, exitcode.Usage, "no server address"},
		{[]string{"pairs", "--server", "ftp://x"}, exitcode.Usage, "is not a valid server address"},
		{[]string{"pairs", "--names", "2"}, exitcode.Usage, "needs a name of its own"},
		{[]string{"hold", "--rate", "0.1"}, exitcode.Usage, "too seldom"},
		{[]string{"wait", "--ttl", "1ms"}, exitcode.Usage, "at least 1s"},
		{[]string{"handoff", "--interface", "text", "--owner-size", "3"}, exitcode.Usage, "neither owner nor metadata"},
		{[]string{"pairs", "--ca-cert", "/nowhere/ca"}, exitcode.Usage, "--ca-cert: open /nowhere/ca"},
		{[]string{"pairs", "--server", a.url, "--server-pid", "999999999"}, exitcode.Usage, "cannot read the usage of process 999999999"},
		{[]string{"wait", "--rate", "3"}, exitcode.Usage, "--rate"},
	} {
		doubledutch(t, append([]string{"bench"}, tt.args...)...).check(tt.code, tt.want)
	}
}

func TestBenchFailsIfNoOperationSucceeds(t *testing.T) {
	t.Parallel()
	r := startServer(t, doubledutch(t, "--volatile", "--max-locks", "1"))
	r.client("acquire", "the-only-one", "--ttl", "1h").acquired()
	r.client(append([]string{"bench", "pairs", "--warm-up", "0"}, benchFor...)...).check(exitcode.Failure, "too_many_locks")
}

func TestBenchInterrupted(t *testing.T) {
	t.Parallel()
	r := startServer(t, doubledutch(t, "--volatile"))
	cmd := r.client("bench", "hold", "--locks", "10", "--connections", "2", "--duration", "1h").command(t.Context())
	var out, stderr harness.Output
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	holdsTenLocks := func() error {
		if strings.Count(r.client("ls").run().out, "bench-") != 10 {
			return errors.New("bench does not hold ten locks")
		}
		return nil
	}
	if err := harness.Poll(harness.HangTimeout, harness.PollInterval, holdsTenLocks); err != nil {
		t.Fatalf("%v; output: %s%s", err, out.String(), stderr.String())
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code != exitcode.Interrupted || !strings.Contains(out.String(), "release") || !strings.Contains(stderr.String(), "results are partial") {
		t.Errorf("unexpected exit code %d, printed\n%s%s", code, out.String(), stderr.String())
	}
	r.client("ls", "--json").check(exitcode.OK, `"locks": []`)
}
