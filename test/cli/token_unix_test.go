//go:build unix

package cli_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// After it has created the first administrator, the command connects again with the new secret.
// That fails if the CA certificate comes from a pipe, which can be read only once.
func TestApplyPrintsTheSecretIfItCannotConnectAgain(t *testing.T) {
	t.Parallel()
	cert, key := selfSigned(t, "localhost")
	ca, err := os.ReadFile(cert)
	if err != nil {
		t.Fatal(err)
	}
	file := tempFile(t, "tokens: [{name: ann, rights: [admin]}, {name: web, rights: [look:*]}]")

	for _, flag := range []string{"--json=false", "--json=true"} {
		s := startServer(t, doubledutch(t, "--volatile", "--tls-cert", cert, "--tls-key", key))
		s.url = strings.Replace(s.url, "127.0.0.1", "localhost", 1)
		r := s.client("token", "apply", file, flag, "--ca-cert", "/dev/stdin").withStdin(string(ca)).
			check(exitcode.Failure, `access token "ann": --ca-cert`)

		secret := regexp.MustCompile(`ddt_\w+`).FindString(r.out)
		s.client("token", "ls", "--ca-cert", cert).as(secret).check(exitcode.OK, "ann")
	}
}
