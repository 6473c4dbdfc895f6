//go:build linux && release

package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// composeFile is the part of a Compose file that determines how the binary runs.
type composeFile struct {
	Services map[string]struct {
		Command     []string
		Environment map[string]string
		Volumes     []string
	}
}

const theKey = "a-key-for-the-tests-of-compose.yaml"

func readCompose(t *testing.T, path string) *composeFile {
	t.Helper()
	var f composeFile
	if err := yaml.Unmarshal([]byte(mustRead(t, filepath.Join(root, path))), &f); err != nil {
		t.Fatal(err)
	}
	return &f
}

// composeRunner assigns volumes and addresses to the services of a Compose file.
type composeRunner struct {
	t     *testing.T
	file  *composeFile
	image map[string]string
	dir   string
	peers []string // pairs of peer addresses: as in the file, and in the test
}

func newComposeRunner(t *testing.T, file string) *composeRunner {
	s := &composeRunner{t: t, file: readCompose(t, file), image: imageEnvironment(t), dir: t.TempDir()}
	for name := range s.file.Services {
		s.peers = append(s.peers, "="+name+":7334", "="+ownAddress()+":7334")
	}
	return s
}

// container returns the container of the named service.
func (s *composeRunner) container(name string) *container {
	s.t.Helper()
	service, ok := s.file.Services[name]
	if !ok {
		s.t.Fatalf("there is no service %s", name)
	}
	clientAddr := ownAddress() + ":7333"
	own := clientAddr // for a service that is not a cluster node
	if i := slices.Index(s.peers, "="+name+":7334"); i >= 0 {
		own = strings.TrimPrefix(s.peers[i+1], "=")
	}
	words := append(slices.Clone(s.peers),
		"0.0.0.0:80", clientAddr, "http://127.0.0.1:80", "http://"+clientAddr, "0.0.0.0:7334", own,
		"${DOUBLEDUTCH_MAX_CLUSTER_VERSION:-}", "", "${DOUBLEDUTCH_METRICS_PREFIX:-}", "")
	for _, v := range service.Volumes {
		parts := strings.Split(v, ":")
		volume := filepath.Join(s.dir, parts[0])
		if err := os.MkdirAll(volume, 0o700); err != nil {
			s.t.Fatal(err)
		}
		words = append(words, parts[1], volume)
	}
	put := strings.NewReplacer(words...)
	c := &container{env: map[string]string{}}
	for _, arg := range service.Command {
		c.args = append(c.args, put.Replace(arg))
	}
	for _, env := range []map[string]string{s.image, service.Environment} {
		for k, v := range env {
			c.env[k] = put.Replace(v)
		}
	}
	if _, passesKey := service.Environment["DOUBLEDUTCH_API_KEY"]; passesKey {
		c.env["DOUBLEDUTCH_API_KEY"] = theKey
	}
	return c
}

// isHealthy runs the image's health check, which every service inherits.
func (s *composeRunner) isHealthy(c *container) bool {
	s.t.Helper()
	check := healthCheck.FindStringSubmatch(mustRead(s.t, root+"/Dockerfile"))
	if check == nil {
		s.t.Fatal("the image has no health check")
	}
	_, code := c.exec(s.t, strings.Split(check[1], `", "`)...)
	return code == 0
}

var healthCheck = regexp.MustCompile(`(?s)HEALTHCHECK .*?CMD \["/bin/doubledutch", "(.*?)"\]`)

// awaitReady waits until the node serves requests, which the health check does not show.
func (s *composeRunner) awaitReady(c *container) {
	s.t.Helper()
	harness.Eventually(s.t, "the node is ready", func() bool {
		_, code := c.exec(s.t, "ping")
		return code == 0
	})
}

func TestSingleServerComposeRuns(t *testing.T) {
	t.Parallel()
	s := newComposeRunner(t, "compose.single.yaml")
	c := s.container("doubledutch")
	c.args = []string{"serve"} // the image's default command
	c.start(t)
	harness.Eventually(t, "the server is healthy", func() bool { return s.isHealthy(c) })
	s.awaitReady(c)
	if out, code := c.exec(t, "acquire", "db"); code != 0 {
		t.Errorf("acquire: %d %s", code, out)
	}
}

func TestClusterComposeRuns(t *testing.T) {
	t.Parallel()
	s := newComposeRunner(t, "compose.yaml")
	certs := s.container("certs")
	for range 2 { // it runs again on each `docker compose up`
		if out, code := certs.exec(t, certs.args...); code != 0 {
			t.Fatalf("certs: %d %s", code, out)
		}
	}
	names := []string{"n1", "n2", "n3"}
	nodes, running := map[string]*container{}, map[string]*process{}
	for _, name := range names {
		nodes[name] = s.container(name)
		running[name] = nodes[name].start(t)
		// Docker Swarm hides a node from its peers until it is healthy, so the first cannot wait for a quorum.
		harness.Eventually(t, name+" is healthy", func() bool { return s.isHealthy(nodes[name]) })
	}
	for _, name := range names {
		s.awaitReady(nodes[name])
	}
	out, code := nodes["n1"].exec(t, "acquire", "db", "--ttl", "1h")
	if code != 0 {
		t.Fatalf("acquire: %d %s", code, out)
	}
	key := strings.Fields(out)[0]
	if out, code := nodes["n3"].exec(t, "acquire", "db"); code != 3 {
		t.Errorf("acquire through another node: %d %s", code, out)
	}
	if out, code := nodes["n2"].exec(t, "cluster", "status"); code != 0 || strings.Count(out, " ok ") != 3 {
		t.Errorf("cluster status: %d %s", code, out)
	}
	if code, _ := status(nodes["n1"].env["DOUBLEDUTCH_SERVER"] + "/v1/locks"); code != 401 {
		t.Errorf("without the API key: %d", code)
	}
	running["n2"].stop(syscall.SIGKILL)
	running["n2"] = nodes["n2"].start(t)
	s.awaitReady(nodes["n2"])
	if out, code := nodes["n2"].exec(t, "release", "db", key); code != 0 {
		t.Errorf("release: %d %s", code, out)
	}
	for _, name := range names {
		if code := running[name].stop(syscall.SIGTERM); code != 0 {
			t.Errorf("%s ended with %d", name, code)
		}
	}
}
