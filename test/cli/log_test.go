package cli_test

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

func TestServerLogsTheLimitsThatItDerivesFromItsMemory(t *testing.T) {
	t.Parallel()
	r := startServer(t, doubledutch(t, "--volatile").withEnv("GOMEMLIMIT=120MiB", "DOUBLEDUTCH_MAX_CONNECTIONS=99"))
	r.awaitLog(`"max_task_memory":20971520,"max_locks":10000,"max_connections":99`)
}

// A server that fails to start does not log the lowered connection limit.
func TestLoweredConnectionLimitIsLogged(t *testing.T) {
	t.Parallel()
	const many, line = "2000000000", "limit on open files"
	dir := t.TempDir()
	r := startServer(t, doubledutch(t, "--data-dir", dir, "--max-connections", many))
	harness.Eventually(t, "the log says "+line, func() bool { return strings.Contains(r.log.String(), line) })
	again := doubledutch(t, "serve", "--data-dir", dir, "--listen", "127.0.0.1:0", "--max-connections", many).check(exitcode.DataDirInUse, "in use")
	if strings.Contains(again.stderr, line) {
		t.Errorf("a failed start logged the limit:\n%s", again.stderr)
	}
}
