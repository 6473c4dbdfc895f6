package cli_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/command"
)

var previousVersion = fmt.Sprint(command.PreviousVersion)

// startWithMaxVersion starts a single server with the given value of the variable.
func startWithMaxVersion(t *testing.T, value string, args ...string) *server {
	t.Helper()
	return startServer(t, doubledutch(t, args...).withEnv("DOUBLEDUTCH_MAX_CLUSTER_VERSION="+value))
}

func TestHeldVersionIsVisibleButHealthy(t *testing.T) {
	if command.Version == command.PreviousVersion {
		t.Skip("this release has no new cluster version to hold back")
	}
	t.Parallel()
	s := startWithMaxVersion(t, previousVersion, "--volatile", "--name", "n1", "--cluster-listen", "127.0.0.1:0")

	s.client("cluster", "status", "--check").check(exitcode.OK, "you can roll back to a release of cluster version "+previousVersion)
	s.client("cluster", "status", "--json").check(exitcode.OK, `"max_level": `+previousVersion)
	s.client("findings", "--json").check(exitcode.OK, "version_held")
	s.requireMetric(`doubledutch_member_holds_version{member="n1"} 1`)
}

func TestFinishedUpgradeLeavesNoNotice(t *testing.T) {
	t.Parallel()
	s := startWithMaxVersion(t, fmt.Sprint(command.Version), "--volatile", "--name", "n1", "--cluster-listen", "127.0.0.1:0")

	s.requireMetric(`doubledutch_member_holds_version{member="n1"} 0`)
	if out := s.client("findings", "--json").check(exitcode.OK, "").out; strings.Contains(out, "version_held") {
		t.Errorf("got the findings %s", out)
	}
}

func TestBackupCarriesTheClusterVersionButNotTheHold(t *testing.T) {
	t.Parallel()
	file, _ := startWithMaxVersion(t, previousVersion, "--volatile").backUp()

	for value, want := range map[string]int{previousVersion: command.PreviousVersion, "": command.Version} {
		s := startWithMaxVersion(t, value, "--data-dir", restored(t, file))

		out := s.client("cluster", "status", "--json").check(exitcode.OK, fmt.Sprint(`"level": `, want)).out
		if strings.Contains(out, "max_level") != (value != "") {
			t.Errorf("with the maximum %q, got the status %s", value, out)
		}
	}
}

// A 1 that was meant as "true" must not start a server at cluster version 1.
func TestNewServerRefusesAHoldBelowThePreviousVersion(t *testing.T) {
	t.Parallel()
	doubledutch(t, "serve", "--volatile", "--listen", "127.0.0.1:0").withEnv("DOUBLEDUTCH_MAX_CLUSTER_VERSION=1").
		check(exitcode.Failure, "raise or remove DOUBLEDUTCH_MAX_CLUSTER_VERSION")
}
