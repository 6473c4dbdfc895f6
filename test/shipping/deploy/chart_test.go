//go:build linux && release

package deploy

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// issueCertificate stores a certificate as an ACME issuer does: without ca.crt, and without the names
// of the Service or the addresses of the pods.
func (k *kubelet) issueCertificate(serial int64) {
	k.t.Helper()
	cert, key, err := harness.Certificate(serial, "locks.example")
	if err != nil {
		k.t.Fatal(err)
	}
	k.secrets["doubledutch-tls"] = map[string]string{"tls.crt": string(cert), "tls.key": string(key)}
}

// TestPodCommands runs the commands that a pod sends to its own server. The chart equals the manifests.
func TestPodCommands(t *testing.T) {
	t.Parallel()
	k := newKubelet(t, readManifest(t, "statefulset.yaml").Spec.Template.Spec)
	k.makeCerts(podName(0), podName(1), podName(2))
	ips := []string{k.address(podName(0), 30), k.address(podName(1), 31), k.address(podName(2), 32)}
	var pods []*process
	for i, ip := range ips {
		pods = append(pods, k.container(podName(i), ip).start(t))
	}
	k.awaitReady(ips...)
	preStop := func(t *testing.T, flags ...string) (string, int) {
		return pods[0].exec(t, slices.Concat(k.pod.Lifecycle.PreStop.Exec.Command[1:], flags)...)
	}

	t.Run("preStop passes in a healthy cluster", func(t *testing.T) {
		if out, code := preStop(t); code != 0 {
			t.Errorf("%d %s", code, out)
		}
	})
	t.Run("preStop does not wait for a wrong certificate", func(t *testing.T) {
		if out, code := preStop(t, "--tls-server-cert="+k.dir+"/certs/ca.pem"); code != 5 || !strings.Contains(out, "cannot verify") {
			t.Errorf("%d %s", code, out)
		}
	})
	t.Run("the certificate is renewed", func(t *testing.T) {
		k.issueCertificate(2)
		k.mountSecrets()
		for _, pod := range pods {
			harness.Eventually(t, "the pod serves it", func() bool { _, code := pod.exec(t, "cluster", "status"); return code == 0 })
		}
	})
	t.Run("the API key is rotated", func(t *testing.T) { k.rotateAPIKey(t, pods) })
	t.Run("preStop waits for a missing member", func(t *testing.T) {
		pods[2].stop(syscall.SIGKILL)
		harness.Eventually(t, "preStop names it", func() bool {
			out, code := preStop(t, "--within=2s", "--linger=0s")
			return code == 5 && strings.Contains(out, podName(2)+" is unreachable")
		})
	})
}

// rotateAPIKey follows the manual's procedure.
func (k *kubelet) rotateAPIKey(t *testing.T, pods []*process) {
	old, next := k.secrets[apiKeySecret]["key"], "the-second-api-key"
	for _, step := range []struct {
		secret   map[string]string
		oldWorks bool
	}{
		{map[string]string{"key": old, "next-key": next}, true},
		{map[string]string{"key": next}, false},
	} {
		k.secrets[apiKeySecret] = step.secret
		k.mountSecrets()
		for _, pod := range pods {
			works := func(args ...string) bool {
				_, code := pod.exec(t, append([]string{"ls"}, args...)...)
				return code == 0
			}
			harness.Eventually(t, "the pod has the Secret's keys", func() bool {
				return works() && works("--api-key="+next) && works("--api-key="+old) == step.oldWorks
			})
		}
	}
}
