//go:build linux && clients

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func TestTomcat(t *testing.T) {
	t.Parallel()
	java := prereq.Tool(t, "java")
	javac := prereq.Tool(t, "javac")
	tomcat := tomcatClasspath(t)

	// As in a WAR file, the client's classes belong to the application.
	dir := copyApplication(t, "tomcat")
	classes := dir + "/webapps/ROOT/WEB-INF/classes"
	saveExample(t, frameworksPage, "tomcat", dir+"/src/Jobs.java")
	must(t, drivers.CompileJava(classes))
	run(t, exec.Command(javac, "-cp", classes+":"+tomcat, "-sourcepath", dir+"/src", "-d", classes,
		dir+"/src/Jobs.java", dir+"/src/StreamServlet.java"))

	host := func(address string) harness.Command {
		return harness.Command{Argv: []string{
			java, "-XX:TieredStopAtLevel=1", "-cp", tomcat, "-Dcatalina.home=" + dir, "-Dport=" + portOf(t, address),
			"org.apache.catalina.startup.Bootstrap", "start",
		}}
	}

	t.Run("drains", func(t *testing.T) { testDrainWithLeader(t, host) })
	t.Run("is replaced during a run", func(t *testing.T) { testReplacement(t, "shop/report", host("127.0.0.1:0")) })
	t.Run("is reloaded", func(t *testing.T) { testTomcatReload(t, host("127.0.0.1:0"), dir) })
}

// testTomcatReload replaces the application in a JVM that keeps running, and so runs no shutdown hook.
func testTomcatReload(t *testing.T, command harness.Command, dir string) {
	web := startReplica(t, startServer(t), command)
	terms := func() int { return strings.Count(web.output.String(), "leading") }
	web.await(t, "Tomcat has started and leads", func() bool {
		return terms() == 1 && strings.Contains(web.output.String(), "Server startup")
	})

	must(t, os.WriteFile(dir+"/webapps/ROOT/WEB-INF/reload", nil, 0o600))

	web.await(t, "the new application leads", func() bool { return terms() == 2 })
	checkReleasedOnce(t, web)
	if strings.Contains(web.output.String(), "SEVERE") {
		t.Error("Tomcat has logged an error")
	}
}

// tomcatClasspath returns the part of Spring Boot's class path that is a complete Tomcat, without JSP.
func tomcatClasspath(t *testing.T) string {
	springJars, err := os.ReadFile(installed(t, "bin/frameworks/classpath"))
	must(t, err)

	var jars []string
	for jar := range strings.SplitSeq(string(springJars), ":") {
		name := filepath.Base(jar)
		if strings.HasPrefix(name, "tomcat-embed-core-") || strings.HasPrefix(name, "jakarta.annotation-api-") {
			jars = append(jars, jar)
		}
	}
	return strings.Join(jars, ":")
}
