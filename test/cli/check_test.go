package cli_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

const healthyCluster = `{"cluster_id":"c","name":"n1","leader":"n1","members":[{"name":"n1","voter":true,"leader":true,"reachable":true}]}`

func TestClusterStatusCheck(t *testing.T) {
	t.Parallel()
	url, _ := fakeServer(t, respondWith(200, jsonType, aCluster))
	const problems = "the disk of n2 is nearly full, n3 is unreachable"
	doubledutch(t, "cluster", "status", "--check", "--server", url).check(exitcode.Unavailable, problems)
	doubledutch(t, "cluster", "status", "--check", "--json", "--server", url).check(exitcode.Unavailable, problems)
	url, _ = fakeServer(t, respondWith(200, jsonType, healthyCluster))
	doubledutch(t, "cluster", "status", "--check", "--server", url).check(exitcode.OK, "leader n1")
	url, _ = fakeServer(t, respondWith(200, jsonType, strings.Replace(healthyCluster, `"leader":"n1",`, "", 1)))
	doubledutch(t, "cluster", "status", "--check", "--server", url).check(exitcode.Unavailable, "n1 knows of no leader")
}

func TestClusterWaitsForMembers(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile", "--name", "n1", "--cluster-listen", "127.0.0.1:0"))
	s.client("cluster", "wait", "--members", "1").check(exitcode.OK, "all members are up to date")
	s.client("cluster", "wait", "--members", "3").checkAtTimeout("--within", exitcode.Unavailable, "the cluster has 1 of 3 members")
}

func TestServeCheck(t *testing.T) {
	t.Parallel()
	dir, certs, foreign := t.TempDir(), t.TempDir(), t.TempDir()
	doubledutch(t, "cluster", "certs", certs, "n1").check(exitcode.OK, "created")
	doubledutch(t, "cluster", "certs", foreign, "n1").check(exitcode.OK, "created")
	cert, key := filepath.Join(certs, "n1.pem"), filepath.Join(certs, "n1-key.pem")
	// The ports are in use, as they are when the server is running.
	running := startServer(t, doubledutch(t, "--volatile"))
	busy := strings.TrimPrefix(running.url, "http://")
	valid := []string{
		"serve", "--check", "--data-dir", filepath.Join(dir, "data"), "--audit-log", filepath.Join(dir, "audit"), "--listen", busy,
		"--tls-cert", cert, "--tls-key", key, "--name", "n1", "--cluster-listen", busy,
		"--cluster-cert", cert, "--cluster-key", key, "--cluster-ca", filepath.Join(certs, "ca.pem"),
	}
	doubledutch(t, valid...).check(exitcode.OK, "the configuration is valid")
	for want, change := range map[string][]string{
		"unknown authority":                            {"--cluster-ca", filepath.Join(foreign, "ca.pem")},
		"not valid for node n2: it belongs to node n1": {"--name", "n2"},
		"--tls-key":          {"--tls-key", filepath.Join(foreign, "n1-key.pem")},
		"no such file":       {"--api-key-file", filepath.Join(dir, "key")},
		"is not a directory": {"--data-dir", cert},
		"does not exist":     {"--audit-log", filepath.Join(dir, "logs", "audit")},
	} {
		doubledutch(t, slices.Concat(valid, change)...).check(exitcode.Usage, want)
	}
	if created, err := os.ReadDir(dir); err != nil || len(created) > 0 {
		t.Errorf("the check created %v (%v)", created, err)
	}
}

// A script may check the configuration before it restores a backup that has the access tokens.
func TestServeCheckAcceptsANewFileSystemWithoutAnAPIKey(t *testing.T) {
	t.Parallel()
	dir, certs := t.TempDir(), t.TempDir()
	doubledutch(t, "cluster", "certs", certs, "n1").check(exitcode.OK, "created")
	if err := os.Mkdir(filepath.Join(dir, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}

	doubledutch(t, "serve", "--check", "--data-dir", dir, "--listen", "0.0.0.0:0",
		"--tls-cert", filepath.Join(certs, "n1.pem"), "--tls-key", filepath.Join(certs, "n1-key.pem"),
	).check(exitcode.OK, "provided that the cluster has an access token")
}

// "check" was a valid top-level key before serve had the flag.
func TestCheckInTheConfigurationFileDoesNotStopTheServer(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(file, []byte(`{"check": true}`), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startServer(t, doubledutch(t, "--volatile").withEnv("DOUBLEDUTCH_CONFIG="+file, "DOUBLEDUTCH_CHECK=true"))
	s.client("acquire", "db").check(exitcode.OK, "acquired")
}

func TestFailedJoinLogsItsCause(t *testing.T) {
	t.Parallel()
	certs, foreign := t.TempDir(), t.TempDir()
	doubledutch(t, "cluster", "certs", certs, "n1", "n2").check(exitcode.OK, "created")
	doubledutch(t, "cluster", "certs", foreign, "n2").check(exitcode.OK, "created")
	flags := func(dir, name string) []string {
		return []string{
			"--volatile", "--name", name,
			"--cluster-cert", filepath.Join(dir, name+".pem"), "--cluster-key", filepath.Join(dir, name+"-key.pem"), "--cluster-ca", filepath.Join(dir, "ca.pem"),
		}
	}
	peerPort := harness.FreeAddresses(1)[0]
	plain := startServer(t, doubledutch(t, append(flags(certs, "n1"), "--cluster-listen", peerPort)...))
	secure := startServer(t, doubledutch(t, "--volatile", "--tls-cert", filepath.Join(certs, "n1.pem"), "--tls-key", filepath.Join(certs, "n1-key.pem")))
	for _, c := range []struct{ certs, through, want string }{
		{certs, strings.TrimPrefix(plain.url, "http://"), "not a DoubleDutch peer port"},
		{certs, strings.TrimPrefix(secure.url, "https://"), "not a DoubleDutch peer port"},
		{foreign, peerPort, "does not trust the remote node's certificate"},
	} {
		ctx, stop := context.WithCancel(t.Context())
		var log harness.Output
		cmd := doubledutch(t, slices.Concat([]string{"serve", "--listen", "127.0.0.1:0", "--cluster-listen", "127.0.0.1:0", "--join", c.through, "--log-level", "warn"}, flags(c.certs, "n2"))...).command(ctx)
		cmd.Stderr = &log
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		harness.Eventually(t, "the log says "+c.want, func() bool { return strings.Contains(log.String(), c.want) })
		stop()
		_ = cmd.Wait() // it was killed
		if got := log.String(); !strings.Contains(got, "could not join the cluster") || strings.Contains(got, "no leader") {
			t.Errorf("joining through %s logged\n%s", c.through, got)
		}
	}
}
