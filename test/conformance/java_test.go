//go:build clients

package conformance

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

// buildJavaDriver compiles the driver together with the client, and returns the class path.
var buildJavaDriver = sync.OnceValues(func() (string, error) {
	classes := filepath.Join(filepath.Dir(serverBinary), "java")
	const client = "../../clients/java/client/src/main/java/io/github/doubledutch"
	args := []string{"-J-XX:TieredStopAtLevel=1", "--release", "17", "-encoding", "UTF-8", "-d", classes}
	for _, pattern := range []string{"java/*.java", client + "/*.java", client + "/*/*.java"} {
		sources, _ := filepath.Glob(pattern) // the patterns are well-formed
		args = append(args, sources...)
	}
	if out, err := exec.Command("javac", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("javac: %w\n%s", err, out)
	}
	return classes, nil
})

func init() {
	for name, java := range map[string]func(testing.TB) string{
		"java":                 prereq.OldestJava,
		"java-virtual-threads": prereq.JavaWithVirtualThreads,
	} {
		start := func(t *testing.T, env []string) transport {
			prereq.Tool(t, "javac")
			classes, err := buildJavaDriver()
			check(t, err)
			// With fewer than three processors, the JDK avoids the common pool. With one carrier,
			// a single pinned virtual thread stops all others.
			return startProcess(t, exec.Command(java(t), "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:ActiveProcessorCount=8",
				"-Djdk.virtualThreadScheduler.parallelism=1", "-cp", classes, "Driver"), env)
		}
		register(driver{name: name, reusableAfterClose: true, actsAsApplication: true, start: start})
	}
}
