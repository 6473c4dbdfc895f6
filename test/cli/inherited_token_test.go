package cli_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// An application and the server can get their secret from one file of environment variables.
func TestServerThatInheritsAnAccessTokenIgnoresIt(t *testing.T) {
	t.Parallel()
	const operator = "DOUBLEDUTCH_API_KEY=the-operators-key"
	dir := t.TempDir()
	s := startServer(t, doubledutch(t, "--data-dir", dir).withEnv(operator))
	secret := s.client("token", "create", "web", "--allow", "lock:web/*").withEnv(operator).check(exitcode.OK, "").out
	application := "DOUBLEDUTCH_API_KEY=" + strings.TrimSpace(secret)
	_ = s.stop(syscall.SIGTERM)

	s = startServer(t, doubledutch(t, "--data-dir", dir).withEnv(application))

	s.client("acquire", "web/deploy").withEnv(application).check(exitcode.OK, "")
	s.client("acquire", "billing").withEnv(application).check(exitcode.Failure, "lock:billing")
	if !strings.Contains(s.banner, "API key  off") {
		t.Errorf("the banner claims an API key:\n%s", s.banner)
	}
}
