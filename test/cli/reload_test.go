package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// sendSIGHUP sends SIGHUP and returns when the log has n lines that say text.
func (r *server) sendSIGHUP(text string, n int) {
	r.t.Helper()
	if err := r.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		r.t.Fatal(err)
	}
	waitFor(r.t, func() bool { return strings.Count(r.log.String(), text) == n })
}

func TestHangupReadsCertificateAndKeyAgain(t *testing.T) {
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
	r.sendSIGHUP("were read again after SIGHUP", 1)
	ping(exitcode.OK, newCert, "second")
	ping(exitcode.Failure, newCert, "first")

	// What cannot be used changes nothing, and an empty file does not open the server to everybody.
	save(apiKey, "")
	r.sendSIGHUP("the old ones stay in use", 1)
	ping(exitcode.OK, newCert, "second")
	ping(exitcode.Failure, newCert, "")
	if code := r.stop(syscall.SIGTERM); code != exitcode.OK {
		t.Errorf("exit code %d after SIGTERM", code)
	}
}

func TestHangupDoesNotEndAPlainServer(t *testing.T) {
	r := startServer(t, doubledutch(t, "--volatile"))
	r.sendSIGHUP("were read again after SIGHUP", 1)
	r.client("ping").check(exitcode.OK, "ready")
}
