package prereq

import (
	"flag"
	"strings"
	"testing"
)

// RealTime skips a test under -short because it sleeps or polls outside a synctest bubble, or takes
// seconds. "make long" or "make long FULL=1" runs it.
func RealTime(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes real time; runs without -short")
	}
}

// ShortTests makes -short run only the named tests of a package whose tests start real processes,
// unless -run selects others. TestMain calls it. The named tests must wait for events, and assert
// nothing about speed.
func ShortTests(names ...string) {
	flag.Parse()
	if run := flag.Lookup("test.run").Value; testing.Short() && run.String() == "" {
		_ = run.Set("^(" + strings.Join(names, "|") + ")$") // a string flag accepts any value
	}
}
