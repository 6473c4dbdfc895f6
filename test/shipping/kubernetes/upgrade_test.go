//go:build linux && kubernetes

package kubernetes

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/test/support/releases"
)

// installPrevious installs the previous release with its own chart, acquires a lock, and starts the load.
// The cluster version is held at maxVersion, unless that is 0.
func installPrevious(t *testing.T, maxVersion int) *namespace {
	previousImage := "registry.example/doubledutch:" + releases.Previous
	n := newNamespace(t)
	repository, err := filepath.Abs(root)
	must(t, err)
	n.sh(t, `mkdir previous; git -C %q archive %s | tar -x -C previous`, repository, releases.Previous)
	source, binary := filepath.Join(n.dir, "previous"), filepath.Join(n.dir, "previous-doubledutch")
	must(t, goBuild(source, binary, "./cmd/doubledutch"))
	must(t, loadServerImage(previousImage, source, binary))

	n.createSecrets(t)
	n.sh(t, `echo '{image: "%s", tls: {secret: doubledutch-tls}, resources: {requests: {cpu: 10m}},
			extraEnv: [{name: DOUBLEDUTCH_MAX_CLUSTER_VERSION, value: "%d"}]}' >values.yaml
		helm install doubledutch previous/deploy/helm -f values.yaml`, previousImage, maxVersion)
	n.awaitMembers(t, 3)
	n.cli(t, 0, "acquire payroll --ttl 2h --owner alice")
	n.startLoad(t)
	return n
}

// TestUpgrade upgrades the chart and the image together, with a values file that was
// written for the previous release's chart.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	n := installPrevious(t, 0)

	n.unnoticed(t, "upgrade", func(t *testing.T) {
		n.sh(t, `helm upgrade doubledutch deploy/helm -f values.yaml --set image=%s`, serverImage)
		n.awaitMembers(t, 3)
	})
	n.requireHolder(t, 1, "payroll", "alice")
}

// TestHeldUpgrade follows the manual through an upgrade, its rollback, and a second, finished one.
func TestHeldUpgrade(t *testing.T) {
	t.Parallel()
	const oldVersion = command.PreviousVersion
	n := installPrevious(t, oldVersion)

	n.unnoticed(t, "hold", func(t *testing.T) {
		n.clusterVersion = oldVersion
		n.sh(t, `mv deploy/helm new-chart; cp -r previous/deploy/helm deploy/helm`)
		n.follow(t, "hold")
		n.sh(t, `rm -r deploy/helm; mv new-chart deploy/helm`)
		n.awaitClusterVersion(t, oldVersion)
	})
	n.unnoticed(t, "upgrade", func(t *testing.T) {
		if status := n.follow(t, "upgrade"); !strings.Contains(status, "is held back") {
			t.Errorf("the status shows no hold:\n%s", status)
		}
		n.awaitClusterVersion(t, oldVersion)
	})
	n.unnoticed(t, "rollback", func(t *testing.T) {
		n.follow(t, "roll-back")
		n.await(t, releases.Previous, `kubectl get pod doubledutch-0 -o 'jsonpath={.spec.containers[0].image}'`)
		n.awaitClusterVersion(t, oldVersion)
	})
	n.unnoticed(t, "finish", func(t *testing.T) {
		n.follow(t, "upgrade")
		n.clusterVersion = command.Version
		n.follow(t, "hold")
		n.awaitClusterVersion(t, command.Version)
	})
	n.requireHolder(t, 1, "payroll", "alice")
}

func (n *namespace) awaitClusterVersion(t *testing.T, want int) {
	t.Helper()
	n.awaitMembers(t, 3)
	n.await(t, fmt.Sprintf("cluster version %d (", want), `kubectl exec doubledutch-0 -- /bin/doubledutch cluster status`)
}
