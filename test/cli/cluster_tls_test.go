package cli_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestClusterStatusWarnsAboutNeitherTrustedNorStoppedNodes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	doubledutch(t, "cluster", "certs", dir, "n1").check(exitcode.OK, "")
	running := startServer(t, doubledutch(t, "--volatile",
		"--tls-cert", filepath.Join(dir, "n1.pem"), "--tls-key", filepath.Join(dir, "n1-key.pem")))

	servers := running.url + "," + strings.Replace(closedAddress[0], "http:", "https:", 1)
	status := doubledutch(t, "cluster", "status", "--server", servers, "--ca-cert", filepath.Join(dir, "ca.pem"))
	if got := status.check(exitcode.OK, "").stderr; strings.Contains(got, "warning") {
		t.Errorf("got %s", got)
	}
}
