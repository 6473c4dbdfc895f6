//go:build linux && compat

package compat

import (
	"encoding/json"
	"encoding/xml"
	"strings"
)

// results summarizes one run of a suite.
type results struct {
	passed   int
	failed   map[string]string // output by test name
	finished bool              // every test ran to its end
	other    string            // output that belongs to no test, such as compiler errors
}

// parseGoTest reads the output of "go test -json". A test with a failed subtest is not itself
// reported as failed.
func parseGoTest(stream string) results {
	r := results{failed: map[string]string{}}
	output := map[string]string{}
	running := map[string]bool{}
	hasFailedSubtest := map[string]bool{}
	for line := range strings.Lines(stream) {
		var event struct{ Action, Test, Output string }
		if json.Unmarshal([]byte(line), &event) != nil {
			event.Output = line
		}
		output[event.Test] += event.Output
		if event.Test == "" {
			continue
		}
		switch event.Action {
		case "run":
			running[event.Test] = true
		case "skip":
			delete(running, event.Test)
		case "pass":
			delete(running, event.Test)
			r.passed++
		case "fail":
			delete(running, event.Test)
			if !hasFailedSubtest[event.Test] {
				r.failed[event.Test] = output[event.Test]
			}
			for i, c := range event.Test {
				if c == '/' {
					hasFailedSubtest[event.Test[:i]] = true
				}
			}
		}
	}
	r.finished = len(running) == 0
	r.other = output[""]
	for name := range running {
		r.other += output[name]
	}
	return r
}

// parseOutcomes reads the output of the Python and TypeScript test runners: a line of JSON for each
// test, and a last line with the outcome "end".
func parseOutcomes(stream string) results {
	r := results{failed: map[string]string{}}
	for line := range strings.Lines(stream) {
		var event struct{ Test, Outcome, Text string }
		if json.Unmarshal([]byte(line), &event) != nil {
			r.other += line
			continue
		}
		switch event.Outcome {
		case "ok":
			r.passed++
		case "skipped":
		case "end":
			r.finished = true
		default:
			r.failed[event.Test] = event.Text
		}
	}
	return r
}

// parseSurefire reads the output of Maven, followed by Surefire's XML report for each test class.
func parseSurefire(stream string) results {
	parts := strings.Split(stream, "<?xml")
	r := results{failed: map[string]string{}, other: parts[0], finished: strings.Contains(parts[0], "BUILD SUCCESS")}
	for _, part := range parts[1:] {
		var report struct {
			Cases []struct {
				Class   string    `xml:"classname,attr"`
				Name    string    `xml:"name,attr"`
				Failure []string  `xml:"failure"`
				Error   []string  `xml:"error"`
				Skipped *struct{} `xml:"skipped"`
			} `xml:"testcase"`
		}
		if err := xml.Unmarshal([]byte("<?xml"+part), &report); err != nil {
			r.finished, r.other = false, r.other+err.Error()
		}
		for _, c := range report.Cases {
			if why := append(c.Failure, c.Error...); len(why) > 0 {
				r.failed[strings.TrimPrefix(c.Class, "io.github.doubledutch.")+"."+c.Name] = strings.Join(why, "\n")
			} else if c.Skipped == nil {
				r.passed++
			}
		}
	}
	return r
}
