//go:build linux && clients

package hosts

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func TestSpringBootIsReplacedDuringARun(t *testing.T) {
	t.Parallel()
	javac := prereq.Tool(t, "javac")
	springJars, err := os.ReadFile(installed(t, "bin/frameworks/classpath"))
	must(t, err)

	dir := copyApplication(t, "spring")
	saveExample(t, frameworksPage, "spring", dir+"/Jobs.java")
	classpath := dir + ":" + drivers.BuildStarter(t) + ":" + string(springJars)
	run(t, exec.Command(javac, "-cp", classpath, dir+"/Main.java"))

	application := func(settings ...string) harness.Command {
		argv := []string{prereq.Tool(t, "java"), "-XX:TieredStopAtLevel=1", "-cp", classpath, "Main"}
		return harness.Command{Argv: append(argv, settings...)}
	}

	// Here, only the job's thread keeps the JVM alive.
	t.Run("without a web server", func(t *testing.T) {
		testReplacement(t, "shop/report", application("--spring.main.web-application-type=none"))
	})
	t.Run("with a web server", func(t *testing.T) {
		testTomcatDrainsDuringARun(t, application("--server.address=127.0.0.1", "--server.port=0"))
	})

	webHostWith := func(profile string) webHost {
		return func(address string) harness.Command {
			return application("--server.address=127.0.0.1", "--server.port="+portOf(t, address), "--spring.profiles.active="+profile)
		}
	}
	t.Run("drains", func(t *testing.T) { testDrainWithLeader(t, webHostWith("default")) })
	t.Run("drains with its own life cycle", func(t *testing.T) { testDrainWithLeader(t, webHostWith("own-lifecycle")) })
}

// testTomcatDrainsDuringARun checks that the web server's shutdown does not wait for the job, which
// may last until SIGKILL.
func testTomcatDrainsDuringARun(t *testing.T, command harness.Command) {
	web := startReplica(t, startServerWithDueRun(t, "shop/report"), command)
	hasLogged := func(text string) func() bool {
		return func() bool { return strings.Contains(web.output.String(), text) }
	}

	finish := web.awaitWork(t)
	web.await(t, "the application has started", hasLogged("Started Main"))

	must(t, web.Signal(syscall.SIGTERM))
	web.await(t, "Tomcat has drained", hasLogged("Graceful shutdown complete"))

	finish()
	web.await(t, "the replica completes its run", func() bool { return web.count("complete") == 1 })
	harness.Eventually(t, "the replica exits", web.IsGone)
}

func TestJavaShutdownRecipe(t *testing.T) {
	t.Parallel()
	javac := prereq.Tool(t, "javac")

	dir := t.TempDir()
	saveExample(t, shutdownPage, "sigterm-java", dir+"/Worker.java")
	must(t, drivers.CompileJava(dir))
	run(t, exec.Command(javac, "-cp", dir, dir+"/Worker.java"))

	testShutdownRecipe(t, harness.Command{
		Argv: []string{prereq.Tool(t, "java"), "-XX:TieredStopAtLevel=1", "-cp", dir, "Worker"},
	})
}
