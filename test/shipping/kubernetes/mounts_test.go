//go:build linux && kubernetes

package kubernetes

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const temporaryDataWarning = "the data directory is temporary"

// serverPod is a single server, as someone would write it without the chart. It is a format for the
// image, the volume mounts and the volumes.
const serverPod = `
apiVersion: v1
kind: Pod
metadata: {name: doubledutch-0}
spec:
  restartPolicy: Never
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: doubledutch
      image: %s
      env:
        - {name: DOUBLEDUTCH_LISTEN, value: "0.0.0.0:7333"}
        - {name: DOUBLEDUTCH_SERVER, value: "http://127.0.0.1:7333"}
        - {name: DOUBLEDUTCH_DATA_DIR, value: /data/doubledutch}
      readinessProbe: {httpGet: {path: /readyz, port: 7333}, periodSeconds: 1}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [%s]
  volumes: [%s]
`

func TestPodWithATemporaryVolumeRefusesToStart(t *testing.T) {
	t.Parallel()
	const mount = "{name: data, mountPath: /data}"

	for _, test := range []struct{ name, mount, volume, reason string }{
		{"emptyDir", mount, "{name: data, emptyDir: {}}", "in an emptyDir"},
		{"emptyDir in memory", mount, "{name: data, emptyDir: {medium: Memory}}", "in memory (tmpfs)"},
		{"no volume", "", "", "in the image's own volume"},
	} {
		t.Run(test.name, func(t *testing.T) {
			n := newNamespace(t)
			n.await(t, "", `kubectl get serviceaccount default`)
			n.sh(t, "kubectl create -f - <<END"+serverPod+"END", serverImage, test.mount, test.volume)
			n.sh(t, `kubectl wait pod/doubledutch-0 --for=jsonpath='{.status.phase}'=Failed --timeout=4m`)

			log := n.sh(t, `kubectl logs doubledutch-0 -c doubledutch`)
			if !strings.Contains(log, "refusing to create data") || !strings.Contains(log, test.reason) {
				t.Errorf("the log has no refusal with the reason %q:\n%s", test.reason, log)
			}
		})
	}
}

func TestPersistentVolumeOfTheChartIsNotReported(t *testing.T) {
	t.Parallel()
	prereq.TempDirOnDisk(t) // the rig keeps its volumes there
	n := newNamespace(t)
	n.createSecrets(t)
	n.helm(t, "")
	n.awaitMembers(t, 3)

	if findings := n.cli(t, 0, "findings --json"); strings.Contains(findings, "temporary_data") {
		t.Errorf("got the notice:\n%s", findings)
	}
	if log := n.startUpLog(t); strings.Contains(log, temporaryDataWarning) {
		t.Errorf("got the warning:\n%s", log)
	}
}

// startUpLog returns the log of the first pod, once that has logged all of its start.
func (n *namespace) startUpLog(t *testing.T) string {
	t.Helper()
	const logs = `kubectl logs doubledutch-0 -c doubledutch`
	n.await(t, `"msg":"serving"`, logs)
	return n.sh(t, logs)
}
