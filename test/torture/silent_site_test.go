//go:build linux && torture && clients

package torture

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc/issuertest"
	"github.com/doubledutch-lock/doubledutch/test/shipping/recipes"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// A site is a deployment as the manual describes it: three nodes with TLS and access tokens, each
// shipped proxy on a host of its own, and a host for the applications. The test itself is outside,
// and no failure affects it.
type site struct {
	t       *testing.T
	dir     string
	built   programs
	net     namedHosts
	cluster *cluster
	ways    []*way
	proxies []recipes.Proxy // those that the ways use
	tls     *tls.Config
	admin   *client.Client
	issuer  *issuertest.Issuer
	expiry  time.Time // of expiring credentials

	// Each context ends when the function after it is called.
	waitersTurn          context.Context // used as an event
	giveWaitersTheirTurn func()
	releasesDue          context.Context // used as an event
	startReleases        func()
	workEnded            context.Context // used as an event
	endWork              func()
}

const (
	clientHost = nodeCount
	issuerName = "example.com" // the name in the test issuer's certificate
	adminKey   = "the-api-key-of-the-silent-failure-test"
)

var proxyHosts = map[recipes.Proxy]int{
	recipes.HAProxy: clientHost + 1, recipes.Caddy: clientHost + 2, recipes.Traefik: clientHost + 3,
	recipes.Nginx: clientHost + 4, recipes.HAProxyTCP: clientHost + 5,
}

func proxyName(p recipes.Proxy) string { return fmt.Sprintf("locks%d.example.com", proxyHosts[p]) }

// namedHosts is a network whose hosts have an /etc/hosts of their own.
type namedHosts struct {
	*namespaces
	hostsFile string
}

// "ip netns exec" creates a mount namespace, so only this command sees the mount.
func (n namedHosts) wrap(host int) []string {
	return append(n.namespaces.wrap(host), "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, n.hostsFile)
}

func startSite(t *testing.T, built programs) *site {
	dir, err := os.MkdirTemp("", "doubledutch-silent")
	s := &site{t: t, dir: dir, built: built}
	s.must(err)
	t.Cleanup(func() {
		if t.Failed() || *keepAll {
			t.Logf("the logs of the nodes and the proxies are in %s", dir)
		} else {
			_ = os.RemoveAll(dir)
		}
	})
	s.waitersTurn, s.giveWaitersTheirTurn = context.WithCancel(t.Context())
	s.releasesDue, s.startReleases = context.WithCancel(t.Context())
	s.workEnded, s.endWork = context.WithCancel(t.Context())
	s.createNetwork()
	s.createCertificates()
	s.startCluster()
	s.ways = s.selectWays()
	for _, w := range s.ways {
		if w.proxy != direct && !slices.Contains(s.proxies, w.proxy) {
			s.proxies = append(s.proxies, w.proxy)
			s.startProxy(w.proxy)
		}
	}
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) caFile() string { return s.path("certs/ca.pem") }

// command returns a command that runs on one of the site's hosts.
func (s *site) command(host int, argv ...string) *exec.Cmd {
	argv = append(s.net.wrap(host), argv...)
	return exec.Command(argv[0], argv[1:]...)
}

func (s *site) createNetwork() {
	n, err := newNamespaces(clientHost + 1 + len(proxyHosts))
	if err != nil {
		prereq.Missing(s.t, err)
	}
	s.t.Cleanup(func() { s.must(n.close()) })
	s.net = namedHosts{n, s.path("hosts")}
	machine, err := os.Hostname()
	s.must(err)
	hosts := fmt.Sprintf("127.0.0.1 localhost %s\n%s %s\n", machine, n.source(outside), issuerName)
	for p, host := range proxyHosts {
		hosts += n.address(host) + " " + proxyName(p) + "\n"
	}
	s.must(os.WriteFile(s.net.hostsFile, []byte(hosts), 0o600))
}

func (s *site) createCertificates() {
	argv := []string{s.built.server, "cluster", "certs", s.path("certs"), "n1", "n2", "n3", "proxy"}
	for i := range nodeCount {
		argv = append(argv, "--host", fmt.Sprintf("n%d=%s", i+1, s.net.address(i)))
	}
	for p := range proxyHosts {
		argv = append(argv, "--host", proxyName(p))
	}
	_, err := run(argv...)
	s.must(err)
	s.must(os.Link(s.path("certs/proxy-key.pem"), s.path("certs/proxy.pem.key")))
	roots, err := values.ReadCertPool(s.caFile())
	s.must(err)
	s.tls = &tls.Config{RootCAs: roots}
}

func (s *site) startCluster() {
	listener, err := net.Listen("tcp", s.net.source(outside)+":0")
	s.must(err)
	s.issuer = issuertest.NewOn(s.t, listener, issuerName)

	unmount, err := useSmallDisks(s.dir) // in memory, so that other programs cannot stall them
	s.t.Cleanup(unmount)
	s.must(err)
	s.cluster = planCluster(s.dir, s.built.server, s.net, newHistory())
	s.cluster.http = &http.Client{Timeout: 10 * time.Second, Transport: asAdmin{&http.Transport{TLSClientConfig: s.tls, DisableKeepAlives: true}}}
	for _, n := range s.cluster.nodes {
		cert := s.path("certs/" + n.name)
		n.url = strings.Replace(n.url, "http:", "https:", 1)
		n.flags = []string{
			"--tls-cert", cert + ".pem", "--tls-key", cert + "-key.pem", "--api-key", adminKey, "--issuer-ca", s.issuer.CA,
			"--terraform", "--mysql-listen", s.net.address(n.index) + ":" + string(mysqlProtocol),
			"--health-listen", s.net.address(n.index) + ":7335",
			"--cluster-timing", "wan", // elections take longer, and a busy machine does not cause any
		}
	}
	s.t.Cleanup(s.cluster.end)
	s.must(s.cluster.start())

	s.admin, err = client.New(s.nodeURLs(), client.WithAPIKey(adminKey), client.WithCACertFile(s.caFile()), client.WithRetryTimeout(startTimeout))
	s.must(err)
	s.t.Cleanup(func() { _ = s.admin.Close() })
}

// asAdmin adds the API key to each request.
type asAdmin struct{ next http.RoundTripper }

func (a asAdmin) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+adminKey)
	return a.next.RoundTrip(r)
}

func (s *site) nodeURLs() (urls []string) {
	for _, n := range s.cluster.nodes {
		urls = append(urls, n.url)
	}
	return urls
}

// startProxy starts a shipped configuration with the site's name, addresses and certificates.
func (s *site) startProxy(p recipes.Proxy) {
	edits := []string{"locks.example.com", proxyName(p)}
	for i := range nodeCount {
		edits = append(edits, fmt.Sprintf("10.0.0.%d:", i+1), s.net.address(i)+":")
	}
	if p == recipes.HAProxyTCP {
		edits = append(edits, recipes.WithStats(s.path("stats"))...)
	} else {
		edits = append(edits, "/etc/doubledutch", s.path("certs"))
	}
	log, err := os.Create(s.path(fmt.Sprintf("%s-%d.log", p.Name, proxyHosts[p])))
	s.must(err)
	defer func() { _ = log.Close() }()
	c := p.Command(s.t, s.dir, ":443", edits...)
	c.Wrap, c.Stdout, c.Stderr = s.net.wrap(proxyHosts[p]), log, log
	process, err := harness.Start(c)
	s.must(err)
	s.t.Cleanup(process.KillAll)
}

// awaitProxies waits until each HTTP proxy forwards requests, and the TCP proxy has found all nodes
// healthy.
func (s *site) awaitProxies() {
	for _, p := range s.proxies {
		if p == recipes.HAProxyTCP {
			for _, status := range []string{"L7OK", "UP"} { // a server passes several checks before it is up
				s.must(eventually(startTimeout, func() error { return recipes.CheckServers(s.path("stats"), status, 3*nodeCount) }))
			}
			continue
		}
		dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, s.net.address(proxyHosts[p])+":443")
		}
		c := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: s.tls, DialContext: dial, DisableKeepAlives: true}}
		s.must(eventually(startTimeout, func() error {
			response, err := c.Get("https://" + proxyName(p) + "/readyz")
			if err != nil {
				return err
			}
			if _ = response.Body.Close(); response.StatusCode != http.StatusOK {
				return fmt.Errorf("%s responds with %s", p.Name, response.Status)
			}
			return nil
		}))
	}
}
