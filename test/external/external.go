//go:build linux

// Package external runs tests that are written in other languages, so that each of them counts among the tests of this repository.
package external

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// Patience is a deadline that only something that hangs will miss.
const Patience = 20 * time.Minute

// Outcome is a line that the tests print when one of them has ended.
type Outcome struct {
	Test    string  `json:"test"`
	Outcome string  `json:"outcome"` // ok, failed, skipped; end after the last
	Text    string  `json:"text"`
	Seconds float64 `json:"seconds"`
}

// Run runs a command that prints a line of JSON for each of its tests, makes a test of each line, and returns those that passed. It wants
// so many at least: tests that were lost would otherwise not be missed.
func Run(t *testing.T, cmd *exec.Cmd, least int) []Outcome {
	t.Helper()
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	passed, ended := report(t, bufio.NewScanner(out))
	if err := cmd.Wait(); err != nil || !ended {
		t.Errorf("The tests did not come to a good end: %v\n%s", err, complaints.String())
	}
	if len(passed) < least {
		t.Errorf("only %d tests passed, of at least %d", len(passed), least)
	}
	return passed
}

// report tells what came of the tests, and returns those that passed, and whether they came to their end.
func report(t *testing.T, lines *bufio.Scanner) (passed []Outcome, ended bool) {
	t.Helper()
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var o Outcome
		if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
			t.Errorf("a line cannot be read: %v: %s", err, lines.Text())
			continue
		}
		if o.Outcome == "end" {
			ended = true
			continue
		}
		t.Run(strings.TrimPrefix(o.Test, "tests."), func(t *testing.T) {
			switch o.Outcome {
			case "ok":
				passed = append(passed, o)
			case "skipped":
				t.Skip("SKIP: " + o.Text)
			default:
				t.Errorf("after %.1f s: %s", o.Seconds, o.Text)
			}
		})
	}
	if err := lines.Err(); err != nil {
		t.Error(err)
	}
	return passed, ended
}
