package releases

import (
	"regexp"
	"testing"
)

func TestPreviousIsACommitHash(t *testing.T) {
	if !regexp.MustCompile(`^[0-9a-f]{7,40}$`).MatchString(Previous) {
		t.Errorf("previous.txt has %q, want a commit hash; see docs/contribute/releasing.md", Previous)
	}
}
