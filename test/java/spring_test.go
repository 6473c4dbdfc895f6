//go:build linux && clients

package java

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/document"
	"github.com/doubledutch-lock/doubledutch/test/harness"
)

// runLog has what a program says.
type runLog struct {
	mu   sync.Mutex // guards text
	text bytes.Buffer
}

func (l *runLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *runLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// began finds the runs of the jobs: which job, and its token.
var began = regexp.MustCompile(`(invoices|report): begin, with token (\d+)`)

// runs returns the jobs that have begun, in the order of their names.
func runs(logs ...*runLog) (jobs []string) {
	for _, l := range logs {
		for _, run := range began.FindAllStringSubmatch(l.String(), -1) {
			jobs = append(jobs, run[1])
		}
	}
	slices.Sort(jobs)
	return jobs
}

// testSpringBoot builds examples/spring-boot outside of the repository and starts it twice. It has two jobs, three times a minute. One of the
// programs is killed in the middle of a job. Each job runs once each time, on one of them.
func testSpringBoot(t *testing.T, w *workshop) {
	home := filepath.Join(w.dir, "elsewhere")
	if out, err := exec.CommandContext(t.Context(), "cp", "-a", filepath.Join(w.clone(), "examples", "spring-boot"), home).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if said, err := w.maven(t, home, "package"); err != nil {
		t.Fatalf("mvn: %v\n%s", err, said)
	}
	server := document.Start(t, w.program)
	var programs []*harness.Process
	logs := []*runLog{{}, {}}
	for _, l := range logs {
		p, err := harness.Start(harness.Command{
			Argv:   []string{"java", "-XX:TieredStopAtLevel=1", "-jar", filepath.Join(home, "target", "jobs-1.jar")},
			Env:    []string{"DOUBLEDUTCH_SERVER=http://" + server.Address},
			Stdout: l, Stderr: l,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.KillAll)
		programs = append(programs, p)
	}
	await := func(what string, done func() bool) {
		t.Helper()
		for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%s: it did not happen\n--- one\n%s\n--- two\n%s", what, logs[0], logs[1])
			}
		}
	}
	both := func() bool { return len(runs(logs...)) >= 2 }
	await("both jobs begin", both)
	victim := 0
	if strings.Contains(logs[1].String(), "invoices: begin") {
		victim = 1
	}
	if err := programs[victim].Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	<-programs[victim].Ended()
	if strings.Contains(logs[victim].String(), "invoices: end") {
		t.Fatal("it was killed too late")
	}
	survivor := logs[1-victim]
	first := fmt.Sprint(runs(logs...))
	before := len(runs(survivor))
	await("the other one goes on", func() bool {
		return len(runs(survivor)) >= before+2 && strings.Contains(survivor.String(), "invoices: end")
	})
	if all := fmt.Sprint(runs(logs...)); first != "[invoices report]" || all != "[invoices invoices report report]" {
		t.Errorf("at first %s ran, and then %s", first, all)
	}
	t.Logf("killed:\n%s\nthe other one:\n%s", logs[victim], survivor)
}
