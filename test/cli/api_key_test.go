package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// An application and the server can get their secret from one file of environment variables.
func TestServerRefusesAWrongSecretAsItsAPIKey(t *testing.T) {
	t.Parallel()
	const secret, isAccessToken = "ddt_of-an-application", "it is an access token"
	tokenFile := tempFile(t, secret+"\n")
	keyFile := tempFile(t, "own-key\n")

	for name, test := range map[string]struct {
		env  []string
		want string
	}{
		"an access token":           {[]string{"DOUBLEDUTCH_API_KEY=" + secret}, isAccessToken},
		"an access token in a file": {[]string{"DOUBLEDUTCH_API_KEY_FILE=" + tokenFile}, isAccessToken},
		"as the secondary key":      {[]string{"DOUBLEDUTCH_API_KEY_FILE=" + keyFile, "DOUBLEDUTCH_SECONDARY_API_KEY_FILE=" + tokenFile}, isAccessToken},
		"the path of a file":        {[]string{"DOUBLEDUTCH_API_KEY=" + keyFile}, "DOUBLEDUTCH_API_KEY_FILE"},
	} {
		t.Run(name, func(t *testing.T) {
			r := doubledutch(t, "serve", "--volatile", "--listen", "127.0.0.1:0").withEnv(test.env...).check(exitcode.Usage, test.want)
			if strings.Contains(r.stderr, secret) {
				t.Errorf("the error has the secret: %s", r.stderr)
			}
		})
	}
}

// The image sets --insecure, and a deployment fills in the API key from a variable that may be unset.
func TestEmptyAPIKeyDoesNotOpenTheServer(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ env, flags []string }{
		"the variable":           {env: []string{"DOUBLEDUTCH_API_KEY="}},
		"a blank variable":       {env: []string{"DOUBLEDUTCH_API_KEY= "}},
		"the file's variable":    {env: []string{"DOUBLEDUTCH_API_KEY_FILE="}},
		"the flag":               {flags: []string{"--api-key", ""}},
		"the configuration file": {env: []string{"DOUBLEDUTCH_CONFIG=" + tempFile(t, `{"api-key": ""}`)}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			args := append([]string{"serve", "--data-dir", dir, "--listen", "0.0.0.0:0", "--insecure"}, test.flags...)

			doubledutch(t, args...).withEnv(test.env...).check(exitcode.Usage, "the API key is set but empty")
			wantAbsent(t, dir)
		})
	}
}

func TestEmptyAPIKeyIsAcceptedOnLoopbackOrWithAnAccessToken(t *testing.T) {
	t.Parallel()
	const emptyKey = "DOUBLEDUTCH_API_KEY="
	dir := t.TempDir()
	s := startServer(t, doubledutch(t, "--data-dir", dir).withEnv(emptyKey))
	s.client("token", "create", "ann", "--allow", "admin").withEnv(emptyKey).check(exitcode.OK, "")
	_ = s.stop(syscall.SIGTERM)

	s = startServer(t, doubledutch(t, "--data-dir", dir, "--listen", "0.0.0.0:0", "--insecure").withEnv(emptyKey))
	if !strings.Contains(s.banner, "access tokens  1") {
		t.Errorf("got the banner:\n%s", s.banner)
	}
}

func TestDeletingTheKeyFileWithdrawsTheAPIKey(t *testing.T) {
	t.Parallel()
	file := tempFile(t, "own-key\n")
	s := startServer(t, doubledutch(t, "--volatile", "--api-key-file", file))
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}

	harness.Eventually(t, "the server logs the withdrawal", func() bool { return strings.Contains(s.log.String(), "withdrew the API key") })
	s.client("ls").as("own-key").check(exitcode.Failure, "")
	s.client("ls").check(exitcode.Failure, "requires an API key")
}
