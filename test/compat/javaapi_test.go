//go:build linux && compat

package compat

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// javaType matches the first line that javap prints for a type, and captures the type's name.
var javaType = regexp.MustCompile(`^(?:\w+ )*(?:class|interface) ([\w.$]+)`)

func TestJavaClientKeepsPublicTypesAndMembers(t *testing.T) {
	t.Parallel()
	prereq.Tool(t, "javac")
	prereq.Tool(t, "javap")
	requireSuperset(t, 265, javaSurface)
}

// javaSurface lists the public and protected declarations of the client and of ddtest. It leaves
// out the classes that only compile against JUnit, ShedLock or Spring, so it needs no Maven.
func javaSurface(t *testing.T, tr tree) surface {
	const pkg = "io/github/doubledutch"
	glob := func(patterns ...string) (files []string) {
		for _, pattern := range patterns {
			matches, err := filepath.Glob(pattern)
			if err != nil || len(matches) == 0 {
				t.Fatalf("no files match %s: %v", pattern, err)
			}
			files = append(files, matches...)
		}
		return files
	}
	client := filepath.Join(tr.root, "clients/java/client/src/main/java", pkg)
	ddtest := filepath.Join(tr.root, "clients/java/ddtest/src/main/java", pkg, "ddtest")
	sources := slices.DeleteFunc(glob(client+"/*.java", client+"/*/*.java", ddtest+"/*.java"),
		func(file string) bool { return filepath.Base(file) == "WithServer.java" })
	out := t.TempDir()
	mustRun(t, out, append([]string{"javac", "-J-XX:TieredStopAtLevel=1", "-encoding", "UTF-8", "-d", out}, sources...)...)
	classes := glob(filepath.Join(out, pkg, "*.class"), filepath.Join(out, pkg, "ddtest", "*.class"))
	listing := mustRun(t, out, append([]string{"javap", "-J-XX:TieredStopAtLevel=1", "-protected", "-constants"}, classes...)...)

	s := surface{}
	var publicType string // empty inside a type that is not public
	for line := range strings.Lines(listing) {
		if m := javaType.FindStringSubmatch(line); m != nil {
			if publicType = ""; strings.HasPrefix(line, "public ") {
				publicType = m[1]
				s.add("%s", strings.TrimSuffix(line, " {\n"))
			}
		} else if publicType != "" && strings.HasPrefix(line, "  ") {
			s.add("%s: %s", publicType, strings.TrimSpace(line))
		}
	}
	return s
}
