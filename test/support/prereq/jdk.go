package prereq

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

const (
	oldestSupportedJava = 17
	virtualThreadsJava  = 21
	// newJavaVariable names a JDK with virtual threads that is not in a standard place.
	newJavaVariable = "NEW_JAVA_HOME"
)

var javaVersion = regexp.MustCompile(`(?m)^JAVA_VERSION="(\d+)`)

// OldestJava returns the java command of the oldest installed JDK that the Java client supports,
// or calls [Missing].
func OldestJava(t testing.TB) string {
	t.Helper()
	commands := javaCommands()
	if len(commands) == 0 {
		return Tool(t, "java")
	}
	return commands[slices.Min(slices.Collect(maps.Keys(commands)))]
}

// JavaWithVirtualThreads returns the java command of the newest installed JDK, or calls [Missing]
// if that has no virtual threads.
func JavaWithVirtualThreads(t testing.TB) string {
	t.Helper()
	commands, newest := javaCommands(), 0
	for version := range commands {
		newest = max(newest, version)
	}
	if newest < virtualThreadsJava {
		Missing(t, "a JDK 21 or later, for virtual threads. Debian 12 has none: unpack one, such as Eclipse Temurin, "+
			"into /usr/lib/jvm, or set "+newJavaVariable+" to its directory")
	}
	return commands[newest]
}

// javaCommands returns the java command of each supported JDK, by its feature version.
func javaCommands() map[int]string {
	homes, _ := filepath.Glob("/usr/lib/jvm/*") // the pattern is well-formed
	if java, err := exec.LookPath("java"); err == nil {
		if java, err = filepath.EvalSymlinks(java); err == nil {
			homes = append(homes, filepath.Dir(filepath.Dir(java)))
		}
	}
	commands := map[int]string{}
	for _, home := range append(homes, os.Getenv("JAVA_HOME"), os.Getenv(newJavaVariable)) {
		release, err := os.ReadFile(filepath.Join(home, "release"))
		match := javaVersion.FindSubmatch(release)
		if err != nil || match == nil {
			continue
		}
		if version, err := strconv.Atoi(string(match[1])); err == nil && version >= oldestSupportedJava {
			commands[version] = filepath.Join(home, "bin", "java")
		}
	}
	return commands
}
