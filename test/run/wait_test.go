//go:build linux

package run

import (
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/harness"
)

// atTerminal runs the program with its standard error on a terminal, and returns what that shows.
func atTerminal(t *testing.T, address string, args ...string) (*process, *harness.Output) {
	t.Helper()
	person, slave, err := harness.Terminal()
	if err != nil {
		t.Skipf("SKIP: there are no pseudo terminals here: %v", err)
	}
	p := &process{t: t, out: &harness.Output{}, stderr: &harness.Output{}}
	p.Process, err = harness.Start(harness.Command{
		Argv: append([]string{program}, args...), Env: []string{"DOUBLEDUTCH_SERVER=" + address}, Stdout: p.out, Stderr: slave,
	})
	if err != nil {
		t.Fatal(err)
	}
	_ = slave.Close()
	go func() {
		b := make([]byte, 4096)
		for {
			n, err := person.Read(b)
			_, _ = p.stderr.Write(b[:n])
			if err != nil {
				return
			}
		}
	}()
	t.Cleanup(func() {
		p.KillAll()
		_ = person.Close()
		if t.Failed() {
			t.Logf("%v showed:\n%s", args, p.stderr)
		}
	})
	return p, p.stderr
}

// Whoever waits at a terminal is told for what, at which place, and who has it.
func TestWaitAtATerminal(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	for _, tt := range []struct{ name, args, want string }{
		{"ran", "run ran -- true", `waiting for "ran", position 1 of 1: held by somebody for `},
		{"set", "run free,set -- true", `waiting for "set", position 1 of 1: held by somebody for `},
		{"acquired", "acquire --wait 1h acquired", `waiting for "acquired", position 1 of 1: held by somebody for `},
		{"elected", "elect --ttl 2s elected", `waiting for "elected", position 1 of 1: held by somebody for `},
	} {
		release := hold(t, address, tt.name)
		p, screen := atTerminal(t, address, strings.Fields(tt.args)...)
		eventually(t, tt.want, func() bool { return strings.Contains(screen.String(), tt.want) })
		release()
		if tt.name != "elected" {
			p.ends(0, "")
		}
	}
	first := verb(t, address, "--once job", "sleep 300")
	eventually(t, "the task runs", func() bool { _, err := newClient(t, address).Task(t.Context(), "job"); return err == nil })
	_, screen := atTerminal(t, address, "run", "--once", "job", "--", "true")
	eventually(t, "the task is told", func() bool {
		return strings.Contains(screen.String(), `waiting for the task "job": running, attempt 1 by `)
	})
	first.KillAll()
}

// A server that is not there is told at once, and not twice; one that will never answer is not waited for.
func TestNoServerToWaitFor(t *testing.T) {
	t.Parallel()
	p := verb(t, closedAddress[0], "--timeout=3 x", "echo began")
	eventually(t, "the trouble is told", func() bool { return strings.Contains(p.stderr.String(), "is the server running?") })
	if p.IsGone() {
		t.Error("it was told at the end only")
	}
	p.ends(124, "no server could be reached")
	if n := strings.Count(p.stderr.String(), "\n"); n != 2 {
		t.Errorf("it printed %d lines:\n%s", n, p.stderr)
	}
	_, address := serve(t, "127.0.0.1:0")
	began := time.Now()
	begin(t, nil, nil, "run", "--timeout", "1h", "--server", "https://"+address, "x", "--", "true").ends(124, "write --server http://"+address)
	if took := time.Since(began); took > patience {
		t.Errorf("it took %v", took)
	}
}

// A command in a run that wants what that run has would wait for ever.
func TestNestedRuns(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	const itself = "it would wait for itself"
	for _, tt := range []struct {
		outer, inner string
		code         int
		want         string
	}{
		{"a", "run a -- echo began", 1, itself},
		{"a", "run -E 9 b,a -- echo began", 9, itself},
		{"a", "run b -- " + program + " run a -- echo began", 1, itself},
		{"-s a", "run a -- echo began", 1, itself},
		{"--once a", "run --once a -- echo began", 1, itself},
		{"a", "acquire --wait 1500ms a", 3, itself},
		{"-s a", "run -s a -- echo began", 0, "began"},
		{"--slots 2 slots", "run --slots 2 slots -- echo began", 0, "began"},
		{"--slots 3 --take 2 heavy", "run --slots 3 --take 2 heavy -- echo began", 1, itself},
		{"--slots 1 --per 0.1 rate", "run --slots 1 --per 0.1 rate -- echo began", 0, "began"},
		{"a", "run --once a -- echo began", 0, "began"},
		{"a", "run b -- echo began", 0, "began"},
	} {
		verb(t, address, tt.outer, program+" "+tt.inner).ends(tt.code, tt.want)
	}
}
