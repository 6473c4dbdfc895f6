package cli_test

import (
	"os"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// startWithWebToken returns a server, its administrator's secret, and the secret of the access token "web".
func startWithWebToken(t *testing.T) (s *server, admin, web string) {
	s = startServer(t, doubledutch(t, "--volatile"))
	admin = s.client("token", "create", "ann", "--allow", "admin").check(exitcode.OK, "").printed()
	web = s.client("token", "create", "web", "--allow", "lock:*").as(admin).check(exitcode.OK, "").printed()
	return s, admin, web
}

func (r *server) wantSecretWorks(secret string, want bool) {
	r.t.Helper()
	if result := r.client("token", "show").as(secret).run(); (result.code == exitcode.OK) != want {
		r.t.Errorf("got %+v, want the secret to work: %v", result, want)
	}
}

func TestOverlapIsShownAndSurvivesApply(t *testing.T) {
	t.Parallel()
	s, admin, old := startWithWebToken(t)

	s.client("token", "rotate", "web", "--keep-old", "31d").as(admin).check(exitcode.Failure, "30 days")
	s.client("token", "rotate", "web", "--keep-old", "1d").as(admin).check(exitcode.OK, "the old secret works until")
	s.client("token", "change", "web", "--keep-old", "2h").as(admin).check(exitcode.OK, "the old secret works until")
	s.client("token", "show", "web").as(admin).check(exitcode.OK, "the old one until")
	s.client("token", "show").as(old).check(exitcode.OK, "the old one until")
	s.client("token", "show", "web").as(admin).check(exitcode.OK, "OLD SECRET IDLE  at least ")
	s.client("token", "show", "web").as(admin).check(exitcode.OK, "request from ")
	s.client("token", "ls").as(admin).check(exitcode.OK, "the old one until")

	listing := s.client("token", "ls", "--json").as(admin).check(exitcode.OK, "old_secret_expires").out
	edited := tempFile(t, strings.Replace(listing, "lock:*", "lock:web/*", 1))
	s.client("token", "apply", edited, "--prune").as(admin).check(exitcode.OK, "web")
	s.client("token", "show").as(old).check(exitcode.OK, "lock:web/*")

	s.client("token", "change", "web", "--keep-old", "0").as(admin).check(exitcode.OK, "")
	s.wantSecretWorks(old, false)
}

func TestNoSettingDelaysAPlainRotation(t *testing.T) {
	t.Parallel()
	s, admin, leaked := startWithWebToken(t)

	s.client("token", "rotate", "web", "--config", tempFile(t, `{"keep-old":"1d"}`)).
		as(admin).withEnv("DOUBLEDUTCH_KEEP_OLD=1d").check(exitcode.OK, "")

	s.wantSecretWorks(leaked, false)
}

func TestWaitAndWatchWithAKeyFileOutlastTheOverlap(t *testing.T) {
	t.Parallel()
	s, admin, old := startWithWebToken(t)
	keyFile := tempFile(t, old)
	start := func(args ...string) *harness.Output {
		output := &harness.Output{}
		cmd := s.client(args...).withEnv("DOUBLEDUTCH_API_KEY_FILE=" + keyFile).command(t.Context())
		cmd.Stdout, cmd.Stderr = output, output
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
		return output
	}
	key, _ := s.client("acquire", "db", "--ttl", "1h").as(admin).acquired()
	watcher := start("watch", "db")
	waiter := start("run", "db", "--wait", "1h", "--owner", "waiter", "--", "echo", "has the lock")
	harness.Eventually(t, "the waiter is queued", func() bool {
		return strings.Contains(s.client("show", "db").as(admin).run().out, "waiter")
	})
	harness.Eventually(t, "the watcher gets events", func() bool {
		s.client("ask", "db", "--reason", "testing").as(admin).run()
		return strings.Contains(watcher.String(), "testing")
	})

	secret := s.client("token", "rotate", "web", "--keep-old", "1h").as(admin).check(exitcode.OK, "").printed()
	if err := os.WriteFile(keyFile, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	s.client("token", "change", "web", "--keep-old", "0").as(admin).check(exitcode.OK, "")
	s.client("release", "db", key).as(admin).check(exitcode.OK, "")

	harness.Eventually(t, "the waiter runs its command", func() bool { return strings.Contains(waiter.String(), "has the lock") })
	harness.Eventually(t, "the watcher sees the grant", func() bool { return strings.Contains(watcher.String(), "granted") })
}

func TestRestoredBackupHasTheEndOfTheOverlap(t *testing.T) {
	t.Parallel()
	s, admin, old := startWithWebToken(t)
	s.client("token", "rotate", "web", "--keep-old", "1h").as(admin).check(exitcode.OK, "")
	before := s.client("token", "ls", "--json").as(admin).check(exitcode.OK, "old_secret_expires").out
	file := t.TempDir() + "/locks.backup"
	s.client("backup", file).as(admin).check(exitcode.OK, "")
	s.client("token", "change", "web", "--keep-old", "0").as(admin).check(exitcode.OK, "")

	s = startServer(t, doubledutch(t, "--data-dir", restored(t, file)))

	s.client("token", "ls", "--json").as(admin).check(exitcode.OK, before)
	s.wantSecretWorks(old, true)
}
