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
