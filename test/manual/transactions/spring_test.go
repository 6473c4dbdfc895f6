//go:build linux && clients

package transactions

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// The files with the class paths of Spring Boot.
const (
	springJars        = "bin/frameworks/classpath"
	springJarsWithJPA = "bin/frameworks/classpath-jpa"
)

// compileSpring compiles a main class in dir with the Java client, and returns its command line.
func compileSpring(t *testing.T, dir, mainClass string) []string {
	prereq.Tool(t, "javac")
	must(t, drivers.CompileJava(dir))
	return compileMain(t, dir, mainClass, readClasspath(t, springJars))
}

// compileWithStarter is like compileSpring, with the starter and the jars that a file lists.
func compileWithStarter(t *testing.T, dir, mainClass, jarsFile string) []string {
	return compileMain(t, dir, mainClass, readClasspath(t, jarsFile)+":"+drivers.BuildStarter(t))
}

func compileMain(t *testing.T, dir, mainClass, jars string) []string {
	classpath := dir + ":" + jars
	run(t, exec.Command(prereq.Tool(t, "javac"), "-cp", classpath, dir+"/"+mainClass+".java"))
	return []string{"java", "-cp", classpath, mainClass}
}

func readClasspath(t *testing.T, file string) string {
	jars, err := os.ReadFile(installed(t, file))
	must(t, err)
	return string(jars)
}

func TestSpringLosesNoUpdateToALockInsideATransaction(t *testing.T) {
	argv := compileSpring(t, stacks["spring"].assemble(t), "Main")
	testWrongOrder(t, argv, "IllegalStateException")
}

// runSpringTests runs a class with the given number of JUnit tests, and returns the writes that they have
// committed.
func runSpringTests(t *testing.T, argv []string, count int) (writes string) {
	db := startPostgres(t)
	db.reset(t)
	proxy := startProxy(t, db.socket())
	server := harness.StartServer(t, harness.ServeCommand(serverProgram))

	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = []string{
		"DOUBLEDUTCH_SERVER=" + server.URL,
		"PGHOST=127.0.0.1", fmt.Sprint("PGPORT=", proxy.port), "PGUSER=postgres", "PGDATABASE=postgres",
	}
	if output := run(t, cmd); !strings.Contains(output, fmt.Sprint(count, " tests passed")) {
		t.Errorf("not all tests have run:\n%s", output)
	}
	return db.writes(t)
}

func TestSpringApplicationPassesItsOwnTests(t *testing.T) {
	argv := compileSpring(t, stacks["spring"].assemble(t), "ApplicationTests")
	if got := runSpringTests(t, argv, 2); got != "" {
		t.Errorf("got the writes %q, want Spring to roll back those of its tests", got)
	}
}

func TestSpringLosesNoUpdateToALockInAListener(t *testing.T) {
	argv := compileSpring(t, stacks["spring"].assemble(t), "ListenerTests")
	if got := runSpringTests(t, argv, 5); got != "1 2 3" {
		t.Errorf("got the writes %q, want one from each of the three tests that may lock", got)
	}
}

func TestSpringAnnotationRejectsOpenInView(t *testing.T) {
	argv := compileWithStarter(t, stacks["spring jpa"].assemble(t), "OpenInViewTests", springJarsWithJPA)
	if got := runSpringTests(t, argv, 5); got != "1 2 3" {
		t.Errorf("got the writes %q, want one from each of the three calls without open-in-view", got)
	}
}

func TestSpringAnnotationRejectsAsynchronousResponses(t *testing.T) {
	argv := compileWithStarter(t, stacks["spring jpa"].assemble(t), "ResponseTypeTests", springJars)
	runSpringTests(t, argv, 7)
}
