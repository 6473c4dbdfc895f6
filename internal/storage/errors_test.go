package storage

import (
	"strings"
	"testing"
)

// Operators take the first remedy that seems to apply, and a member's restore starts a second cluster.
func TestEachRemedyForCorruptionStartsWithItsCondition(t *testing.T) {
	wants := []struct{ condition, action string }{
		{"if this node is a cluster member,", "doubledutch cluster remove"},
		{"only if the cluster has lost its quorum for good,", "stop all nodes"},
		{"if this is a single server,", "doubledutch restore"},
	}
	remedies := strings.Split(corrupt("log", "it is missing").Advice, "; ")
	if len(remedies) != len(wants) {
		t.Fatalf("got the remedies %q, want %d", remedies, len(wants))
	}

	for i, want := range wants {
		if !strings.HasPrefix(remedies[i], want.condition) {
			t.Errorf("%q does not start with %q", remedies[i], want.condition)
		}
		if !strings.Contains(remedies[i], want.action) {
			t.Errorf("%q lacks %q", remedies[i], want.action)
		}
	}
}
