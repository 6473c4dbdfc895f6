//go:build linux && kubernetes

package kubernetes

import (
	"path/filepath"
	"strings"
	"testing"
)

const (
	previousRelease = "c8871069"
	previousImage   = "registry.example/doubledutch:" + previousRelease
)

// TestUpgrade installs the previous release, and upgrades the chart and the image one after the
// other, with a values file that was written for the previous chart.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	repository, err := filepath.Abs(root)
	must(t, err)
	n.sh(t, `mkdir previous; git -C %q archive %s | tar -x -C previous`, repository, previousRelease)
	source, binary := filepath.Join(n.dir, "previous"), filepath.Join(n.dir, "previous-doubledutch")
	must(t, goBuild(source, binary, "./cmd/doubledutch"))
	must(t, loadServerImage(previousImage, source, binary))

	n.createSecrets(t)
	n.follow(t, "tls")
	n.sh(t, `echo '{image: "%s", tls: {secret: doubledutch-tls}, resources: {requests: {cpu: 10m}}}' >values.yaml
		helm install doubledutch previous/deploy/helm -f values.yaml`, previousImage)
	n.awaitMembers(t, 3)
	n.cli(t, 0, "acquire payroll --ttl 2h --owner alice")
	n.startLoad(t)

	n.unnoticed(t, "chart", func(t *testing.T) {
		machines := n.machines(t)
		notes := n.sh(t, `helm upgrade doubledutch deploy/helm -f values.yaml`)
		if strings.Contains(notes, "share a machine, and would fail together") != sharesMachine(machines) {
			t.Errorf("the pods are on %v, and the notes say:\n%s", machines, notes)
		}
		n.awaitMembers(t, 3)
		n.cli(t, 0, "cluster wait --within=300s --linger=5s") // the preStop hook, in the previous image
	})
	n.unnoticed(t, "image", func(t *testing.T) {
		n.sh(t, `helm upgrade doubledutch deploy/helm -f values.yaml --set image=%s`, serverImage)
		n.awaitMembers(t, 3)
	})
	n.requireHolder(t, 1, "payroll", "alice")
}
