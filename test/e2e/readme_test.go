//go:build linux

package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// readmeRequest matches the README's requests to the text API, and captures the path and the
// promised response.
var readmeRequest = regexp.MustCompile(`(?m)curl .*?127\.0\.0\.1:7333(/(?:get|release)Lock/[^\s")]+).*?(?:# → (\S+).*)?$`)

// The README's first requests get the responses that it shows. test/manual/readme runs them with curl itself.
func TestREADMERequests(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	requests := readmeRequest.FindAllStringSubmatch(string(readme), -1)
	if len(requests) < 3 {
		t.Fatalf("found only %d requests in the README", len(requests))
	}
	s := start(t, options{})
	key := s.textGet(requests[0][1])
	for _, r := range requests[1:] {
		if got := s.textGet(strings.ReplaceAll(r[1], "$KEY", key)); got != r[2] {
			t.Errorf("%s: got %q, want %q", r[1], got, r[2])
		}
	}
}
