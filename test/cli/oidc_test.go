package cli_test

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/auth/oidc/issuertest"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

// dataDirWithTokens creates a data directory with the given access tokens.
func dataDirWithTokens(t *testing.T, tokens ...*command.AccessToken) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	n, err := node.Open(t.Context(), node.Config{Dir: dir, Settings: locktable.DefaultSettings()})
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range tokens {
		if out, err := n.Propose(t.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a})); err != nil || out.Code != locktable.Done {
			t.Fatalf("%v, %v", out.Code, err)
		}
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	return dir
}

// overRedis sends inline commands to the Redis port, and returns the replies.
func (r *server) overRedis(config *tls.Config, lines ...string) string {
	r.t.Helper()
	c, err := tls.Dial("tcp", r.port("redis"), config)
	if err != nil {
		r.t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(c, strings.Join(append(lines, "QUIT"), "\r\n")+"\r\n"); err != nil {
		r.t.Fatal(err)
	}
	responses, err := io.ReadAll(c)
	if err != nil {
		r.t.Error(err)
	}
	return strings.ReplaceAll(strings.TrimSuffix(string(responses), "+OK\r\n"), "\r\n", "|")
}

// port returns the address of a protocol's port from the banner.
func (r *server) port(name string) string {
	r.t.Helper()
	m := regexp.MustCompile(`(?i)` + name + `\s.*?(127\.0\.0\.1:\d+)`).FindStringSubmatch(r.banner)
	if m == nil {
		r.t.Fatalf("no port for %s in\n%s", name, r.banner)
	}
	return m[1]
}

// A CI job authenticates with an OIDC token, even while the issuer is down, and a worker with a
// client certificate.
func TestOIDCAndClientCertificates(t *testing.T) {
	t.Parallel()
	issuer, caDir := issuertest.New(t), t.TempDir()
	if err := peer.MakeCA(caDir); err != nil {
		t.Fatal(err)
	}
	worker, err := peer.MakeNode(caDir, "worker", []string{"worker.example"})
	if err != nil {
		t.Fatal(err)
	}
	dir := dataDirWithTokens(t,
		&command.AccessToken{Name: "ci", Rights: []string{"lock:web/*"}, Issuer: issuer.URL, Claims: []*command.Claimed{{Name: "repository", Values: []string{"acme/web"}}}},
		&command.AccessToken{Name: "worker", Rights: []string{"lock:*"}, Certificate: "worker.example"})
	cert, key := selfSigned(t, "localhost")
	args := []string{
		"--data-dir", dir, "--api-key", "planted-api-key", "--issuer-ca", issuer.CA, "--tls-cert", cert, "--tls-key", key, "--tls-client-ca", worker.CA,
		"--redis-listen", "127.0.0.1:0", "--mysql-listen", "127.0.0.1:0", "--log-level", "debug",
	}
	r := startServer(t, doubledutch(t, args...))
	plain := &tls.Config{InsecureSkipVerify: true}
	address := []string{"DOUBLEDUTCH_SERVER=" + strings.Replace(r.url, "127.0.0.1", "localhost", 1), "DOUBLEDUTCH_CA_CERT=" + cert}
	job := issuer.Sign(t, map[string]any{"repository": "acme/web", "sub": "repo:acme/web:ref:refs/heads/main"})
	other := issuer.Sign(t, map[string]any{"repository": "acme/other"})

	r.client("acquire", "web/first").withEnv(address...).withEnv("DOUBLEDUTCH_API_KEY=" + job).acquired()
	r.client("acquire", "app/deploy").withEnv(address...).withEnv("DOUBLEDUTCH_API_KEY="+job).check(exitcode.Failure, "lacks the permission")
	r.client("acquire", "web/deploy").withEnv(address...).withEnv("DOUBLEDUTCH_API_KEY="+other).check(exitcode.Failure, `its claim repository is "acme/other"`)
	if got := r.overRedis(plain, "AUTH "+job, "SET web/redis x NX PX 30000", "SET app/redis x NX PX 30000"); !strings.HasPrefix(got, "+OK|+OK|-") {
		t.Errorf("Redis with the token: %s", got)
	}
	if got := r.overRedis(plain, "AUTH ci "+other); !strings.HasPrefix(got, `-WRONGPASS The OIDC token was rejected: its claim repository is "acme/other"`) {
		t.Errorf("Redis with another token: %s", got)
	}

	r.client("token", "create", "web-app", "--allow", "lock:app/*", "--issuer", issuer.URL, "--claim", "repository=acme/other").
		withEnv(address...).withEnv("DOUBLEDUTCH_API_KEY=planted-api-key").check(exitcode.OK, "web-app")
	r.client("acquire", "app/deploy").withEnv(address...).withEnv("DOUBLEDUTCH_API_KEY="+other).check(exitcode.OK, "token")

	pair, err := tls.LoadX509KeyPair(worker.Cert, worker.Key)
	if err != nil {
		t.Fatal(err)
	}
	shown := []string{"--tls-client-cert", worker.Cert, "--tls-client-key", worker.Key}
	r.client(append([]string{"acquire", "by-certificate"}, shown...)...).withEnv(address...).check(exitcode.OK, "token")
	r.client("acquire", "by-nothing").withEnv(address...).check(exitcode.Failure, "API key")
	r.client("acquire", "x", "--tls-client-cert", worker.Cert).withEnv(address...).check(exitcode.Usage, "must be used together")
	if got := r.overRedis(&tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}}, "SET redis x NX PX 30000"); got != "+OK|" {
		t.Errorf("Redis with a certificate: %s", got)
	}
	r.overMySQL(true, shown[1], shown[3])
	r.overMySQL(false)

	if code := r.stop(syscall.SIGTERM); code != exitcode.OK {
		t.Errorf("unexpected exit code %d", code)
	}
	issuer.Close()
	again := startServer(t, doubledutch(t, args...))
	address[0] = "DOUBLEDUTCH_SERVER=" + strings.Replace(again.url, "127.0.0.1", "localhost", 1)
	again.client("acquire", "web/later").withEnv(address...).withEnv("DOUBLEDUTCH_API_KEY="+job).check(exitcode.OK, "token")
	if info, err := os.Stat(filepath.Join(dir, "issuers.json")); err != nil || info.Mode() != 0o600 {
		t.Errorf("the keys of issuers: %v, %v", info, err)
	}
	if logs := r.log.String() + again.log.String(); strings.Contains(logs, job[:20]) {
		t.Error("a token is in the log")
	}
}

// overMySQL acquires a lock with the mysql client, optionally with a certificate and key file.
func (r *server) overMySQL(good bool, certificate ...string) {
	r.t.Helper()
	client, err := exec.LookPath("mysql")
	if err != nil {
		r.t.Log("without mysql")
		return
	}
	host, port, _ := net.SplitHostPort(r.port("mysql"))
	args := []string{"--no-defaults", "--protocol=tcp", "-h", host, "-P", port, "-u", "worker", "--ssl", "--skip-ssl-verify-server-cert", "-N", "-e", "SELECT GET_LOCK('mysql', 0)"}
	if len(certificate) > 0 {
		args = append(args, "--ssl-cert="+certificate[0], "--ssl-key="+certificate[1])
	}
	out, err := exec.Command(client, args...).CombinedOutput()
	if (err == nil && strings.TrimSpace(string(out)) == "1") != good {
		r.t.Errorf("MySQL with %q: %s, %v", certificate, out, err)
	}
}
