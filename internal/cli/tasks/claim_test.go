package tasks

import (
	"strings"
	"testing"
)

// Work that is chained to the claim neither renews nor completes it, so the task runs again.
func TestHelpOfClaimChainsNoWork(t *testing.T) {
	if help := new(claimCmd).Help(); strings.Contains(help, "&&") {
		t.Errorf("an example starts work that nothing reports:\n%s", help)
	}
}
