package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// sendSIGHUP sends SIGHUP, and waits until text has been logged n times.
func (r *server) sendSIGHUP(text string, n int) {
	r.t.Helper()
	if err := r.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		r.t.Fatal(err)
	}
	harness.Eventually(r.t, "the log says "+text, func() bool { return strings.Count(r.log.String(), text) == n })
}

func TestSIGHUPReloadsCertificateAndAPIKey(t *testing.T) {
	cert, key := selfSigned(t, "localhost")
	apiKey := filepath.Join(t.TempDir(), "key")
	save := func(path, text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save(apiKey, "first\n")
	r := startServer(t, doubledutch(t, "--volatile", "--tls-cert", cert, "--tls-key", key, "--api-key-file", apiKey))
	url := strings.Replace(r.url, "127.0.0.1", "localhost", 1)
	ping := func(code int, ca, key string) {
		t.Helper()
		r.client("ls", "--server", url, "--ca-cert", ca).withEnv("DOUBLEDUTCH_API_KEY="+key).check(code, "")
	}
	ping(exitcode.OK, cert, "first")

	newCert, newKey := selfSigned(t, "localhost")
	for from, to := range map[string]string{newCert: cert, newKey: key} {
		text, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		save(to, string(text))
	}
	save(apiKey, "second\n")
	r.sendSIGHUP("reloaded certificates and keys after SIGHUP", 1)
	ping(exitcode.OK, newCert, "second")
	ping(exitcode.Failure, newCert, "first")

	// An empty key file is an error, and must not turn authentication off.
	save(apiKey, "")
	r.sendSIGHUP("cannot reload all certificates and keys", 1)
	ping(exitcode.OK, newCert, "second")
	ping(exitcode.Failure, newCert, "")
	if code := r.stop(syscall.SIGTERM); code != exitcode.OK {
		t.Errorf("unexpected exit code %d after SIGTERM", code)
	}
}

func TestClientsGetThePeerCertificateOnlyIfThePortsShareItsFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	install := func(from, to string) {
		t.Helper()
		if err := os.Rename(path(from), path(to)); err != nil {
			t.Fatal(err)
		}
	}
	start := func(clientFiles string) *server {
		t.Helper()
		return startServer(t, doubledutch(t, "--volatile", "--name", "n1",
			"--tls-cert", path(clientFiles+"/n1.pem"), "--tls-key", path(clientFiles+"/n1-key.pem"),
			"--cluster-cert", path("node/n1.pem"), "--cluster-key", path("node/n1-key.pem"),
			"--cluster-ca", path("node/ca.pem"), "--cluster-listen", "127.0.0.1:0"))
	}
	doubledutch(t, "cluster", "certs", path("node"), "n1").check(exitcode.OK, "")
	doubledutch(t, "cluster", "certs", path("other"), "n1").check(exitcode.OK, "")

	separate := start("other")
	separate.client("ping", "--ca-cert", path("other/ca.pem")).check(exitcode.OK, "ready")

	// A renewal comes from the wrong CA.
	shared := start("node")
	install("other/n1-key.pem", "node/n1-key.pem")
	install("other/n1.pem", "node/n1.pem")
	shared.sendSIGHUP("cannot reload all certificates and keys", 1)
	shared.client("ping", "--ca-cert", path("node/ca.pem")).check(exitcode.OK, "ready")

	// Once the node trusts that CA, clients get the new certificate.
	install("other/ca.pem", "node/ca.pem")
	shared.sendSIGHUP("reloaded certificates and keys after SIGHUP", 1)
	shared.client("ping", "--ca-cert", path("node/ca.pem")).check(exitcode.OK, "ready")
}

// The documented rotation needs no signal, and both keys work in its middle.
func TestAPIKeyRotation(t *testing.T) {
	dir := t.TempDir()
	primary, secondary := filepath.Join(dir, "key"), filepath.Join(dir, "next-key")
	do := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	do(os.WriteFile(primary, []byte("old\n"), 0o600))
	r := startServer(t, doubledutch(t, "--volatile", "--api-key-file", primary, "--secondary-api-key-file", secondary))
	after := func(reloads int, want map[string]int) {
		t.Helper()
		harness.Eventually(t, "the API keys are reloaded", func() bool { return strings.Count(r.log.String(), "reloaded the API keys") == reloads })
		for key, code := range want {
			r.client("ls").withEnv("DOUBLEDUTCH_API_KEY="+key).check(code, "")
		}
	}
	after(0, map[string]int{"old": exitcode.OK, "new": exitcode.Failure})
	do(os.WriteFile(secondary, []byte("\ufeffnew\r\n"), 0o600))
	after(1, map[string]int{"old": exitcode.OK, "new": exitcode.OK, "": exitcode.Failure})
	do(os.Rename(secondary, primary))
	after(2, map[string]int{"old": exitcode.Failure, "new": exitcode.OK})

	doubledutch(t, "serve", "--volatile", "--secondary-api-key-file", primary).check(exitcode.Usage, "needs --api-key-file")
}

func TestSIGHUPWithNothingToReload(t *testing.T) {
	r := startServer(t, doubledutch(t, "--volatile"))
	r.sendSIGHUP("reloaded certificates and keys after SIGHUP", 1)
	r.client("ping").check(exitcode.OK, "ready")
}

// No connection prompts the server to look at the file.
func TestQuietServerWithdrawsClientCAsWhoseFileIsInvalid(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	doubledutch(t, "cluster", "certs", dir, "n1", "worker").check(exitcode.OK, "")
	cas, err := os.ReadFile(path("ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	clientCA := tempFile(t, string(cas))
	save := func(contents []byte) {
		t.Helper()
		if err := os.WriteFile(clientCA, contents, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	data := dataDirWithTokens(t, &command.AccessToken{Name: "worker", Rights: []string{"lock:*"}, Certificate: "worker"})
	r := startServer(t, doubledutch(t, "--data-dir", data, "--tls-cert", path("n1.pem"), "--tls-key", path("n1-key.pem"), "--tls-client-ca", clientCA))
	list := []string{"ls", "--ca-cert", path("ca.pem"), "--tls-client-cert", path("worker.pem"), "--tls-client-key", path("worker-key.pem")}
	awaitLog := func(text string) {
		t.Helper()
		harness.Eventually(t, "the log says "+text, func() bool { return strings.Contains(r.log.String(), text) })
	}
	r.client(list...).check(exitcode.OK, "")

	save(cas[:len(cas)/2])
	awaitLog("withdrew the client CAs")
	if result := r.client(list...).run(); result.code == exitcode.OK {
		t.Error("the client certificate still works")
	}

	save(cas)
	awaitLog("reloaded the client CAs")
	r.client(list...).check(exitcode.OK, "")
}
