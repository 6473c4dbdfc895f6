//go:build linux && release

package release_test

import (
	"regexp"
	"strings"
	"testing"
)

// With other compiler flags, each of these builds would compile the server again, within the
// deadlines of its test.
func TestEveryBuildHasTheMakefilesCompilerFlags(t *testing.T) {
	flags := regexp.MustCompile(`(?m)^export GOFLAGS \+= (.+)$`).FindStringSubmatch(read(t, root, "Makefile"))
	if flags == nil {
		t.Fatal("the Makefile sets no GOFLAGS")
	}
	for _, file := range []string{"Dockerfile", "tools/release/main.go"} {
		if !strings.Contains(read(t, root, file), flags[1]) {
			t.Errorf("%s does not build with %s", file, flags[1])
		}
	}
}
