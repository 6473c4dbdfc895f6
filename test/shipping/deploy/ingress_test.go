//go:build linux && release

package deploy

import (
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// Without the annotation, Azure's ingress controller takes the port of the readiness probe.
func TestIngressPointsAzuresProbeAtTheClientPort(t *testing.T) {
	var values struct {
		Ingress struct{ Annotations map[string]string }
	}
	if err := yaml.Unmarshal([]byte(mustRead(t, filepath.Join(root, "deploy/helm/values.yaml"))), &values); err != nil {
		t.Fatal(err)
	}

	port := values.Ingress.Annotations["appgw.ingress.kubernetes.io/health-probe-port"]
	template := mustRead(t, filepath.Join(root, "deploy/helm/templates/statefulset.yaml"))
	if !strings.Contains(template, "{name: http, containerPort: "+port+"}") {
		t.Errorf("the probe's port is %q, which is not the client port", port)
	}
}
