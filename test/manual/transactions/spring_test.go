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

func TestSpringApplicationPassesItsOwnTests(t *testing.T) {
	argv := compileSpring(t, stacks["spring"].assemble(t), "ApplicationTests")
	db := startPostgres(t)
	db.reset(t)
	proxy := startProxy(t, db.socket())
	server := harness.StartServer(t, harness.ServeCommand(serverProgram))

	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = []string{
		"DOUBLEDUTCH_SERVER=" + server.URL,
		"PGHOST=127.0.0.1", fmt.Sprint("PGPORT=", proxy.port), "PGUSER=postgres", "PGDATABASE=postgres",
	}
	if output := run(t, cmd); !strings.Contains(output, "3 tests passed") {
		t.Errorf("not all tests have run:\n%s", output)
	}

	if got := db.writes(t); got != "" {
		t.Errorf("got the writes %q, want Spring to roll back those of its tests", got)
	}
}
