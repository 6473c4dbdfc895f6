package cli_test

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// All protocols work when only FIPS 140-3 approved algorithms are allowed.
func TestFIPS140(t *testing.T) {
	cmd := doubledutch(t, "--volatile", "--api-key", "planted-api-key", "--redis-listen", "127.0.0.1:0", "--mysql-listen", "127.0.0.1:0").withEnv("GODEBUG=fips140=only")
	r := startServer(t, cmd)
	strict := []string{"GODEBUG=fips140=only", "DOUBLEDUTCH_API_KEY=planted-api-key"}
	r.client("run", "a", "--", "true").withEnv(strict...).check(exitcode.OK, "")
	r.client("token", "create", "web", "--allow", "lock:*").withEnv(strict...).check(exitcode.OK, "web")

	if mysql, err := exec.LookPath("mysql"); err != nil {
		t.Log("without mysql")
	} else {
		host, port, _ := strings.Cut(r.port("mysql"), ":")
		out, err := exec.Command(mysql, "--no-defaults", "--protocol=tcp", "-h", host, "-P", port, "-u", "x", "-pplanted-api-key", "-N", "-e", "SELECT GET_LOCK(SHA1('m'), 0)").Output()
		if err != nil || strings.TrimSpace(string(out)) != "1" {
			t.Errorf("MySQL: %s, %v", out, err)
		}
	}
	if redis, err := exec.LookPath("redis-cli"); err != nil {
		t.Log("without redis-cli")
	} else {
		_, port, _ := strings.Cut(r.port("redis"), ":")
		out, err := exec.Command(redis, "-p", port, "--no-auth-warning", "-a", "planted-api-key", "EVAL", "return redis.sha1hex('')", "0").Output()
		if err != nil || !strings.HasPrefix(string(out), "da39a3ee") {
			t.Errorf("Redis: %s, %v", out, err)
		}
	}
	if code := r.stop(syscall.SIGTERM); code != exitcode.OK || strings.Contains(r.log.String(), "panicked") {
		t.Errorf("unexpected exit code %d, log:\n%s", code, r.log)
	}
}
