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

// compileSpring compiles a main class in dir with the Java client, and returns its command line.
func compileSpring(t *testing.T, dir, mainClass string) []string {
	javac := prereq.Tool(t, "javac")
	jars, err := os.ReadFile(installed(t, "bin/frameworks/classpath"))
	must(t, err)
	classpath := dir + ":" + string(jars)

	must(t, drivers.CompileJava(dir))
	run(t, exec.Command(javac, "-cp", classpath, dir+"/"+mainClass+".java"))
	return []string{"java", "-cp", classpath, mainClass}
}

func TestSpringLosesNoUpdateToALockInsideATransaction(t *testing.T) {
	argv := compileSpring(t, stacks["spring"].assemble(t), "Main")
	testWrongOrder(t, argv, "IllegalStateException")
}

// runSpringTests runs a class with the given number of JUnit tests, and returns the writes that they have
// committed.
func runSpringTests(t *testing.T, class string, count int) (writes string) {
	argv := compileSpring(t, stacks["spring"].assemble(t), class)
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
	if got := runSpringTests(t, "ApplicationTests", 2); got != "" {
		t.Errorf("got the writes %q, want Spring to roll back those of its tests", got)
	}
}

func TestSpringLosesNoUpdateToALockInAListener(t *testing.T) {
	if got := runSpringTests(t, "ListenerTests", 5); got != "1 2 3" {
		t.Errorf("got the writes %q, want one from each of the three tests that may lock", got)
	}
}
