package releases

import (
	"regexp"
	"testing"
)

func TestReleasesAreCommitHashes(t *testing.T) {
	hash := regexp.MustCompile(`^[0-9a-f]{7,40}$`)
	for name, revision := range map[string]string{"previous.txt": Previous, "Held": Held} {
		if !hash.MatchString(revision) {
			t.Errorf("%s is %q, want a commit hash; see docs/contribute/releasing.md", name, revision)
		}
	}
}
