//go:build linux && kubernetes

package kubernetes

import "testing"

// TestManifests installs the plain manifests, and uses each of their components.
func TestManifests(t *testing.T) {
	t.Parallel()
	n := newNamespace(t)
	edit := func(t *testing.T, script, files string) {
		n.sh(t, `cd deploy/kubernetes; sed -i '%s' %s`, script, files)
	}
	enable := func(t *testing.T, component string) {
		edit(t, `/components\/`+component+`/s/^#//`, "kustomization.yaml")
	}
	edit(t, "s/cpu: 250m/cpu: 10m/", "statefulset.yaml components/restore/kustomization.yaml")
	n.sh(t, `echo '    newName: %s' >>deploy/kubernetes/kustomization.yaml`, serverImage)
	n.createSecrets(t)

	step(t, "install", func(t *testing.T) {
		enable(t, "pod-services")
		n.follow(t, "apply")
		n.awaitMembers(t, 3)
		n.cli(t, 0, "acquire payroll --ttl 2h --owner alice")
	})
	step(t, "replaced volume", func(t *testing.T) {
		n.cli(t, 1, "cluster remove doubledutch-0")
		enable(t, "join-only")
		n.sh(t, `kubectl apply -k deploy/kubernetes; kubectl delete pvc data-doubledutch-0 --wait=false; kubectl delete pod doubledutch-0`)
		n.awaitMembers(t, 3)
		n.requireHolder(t, 0, "payroll", "alice")
	})
	step(t, "restore", func(t *testing.T) {
		n.cli(t, 0, "backup - >locks.backup")
		n.sh(t, `kubectl delete -k deploy/kubernetes; kubectl delete pvc -l app.kubernetes.io/name=doubledutch`)
		enable(t, "restore")
		n.sh(t, `kubectl apply -k deploy/kubernetes`)
		n.follow(t, "send-backup")
		n.requireNoRouteForClients(t)
		edit(t, `/components\/restore/d`, "kustomization.yaml")
		n.follow(t, "apply")
		n.awaitMembers(t, 3)
		n.requireHolder(t, 2, "payroll", "alice")
	})
}
