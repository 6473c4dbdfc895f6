package deploy

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// A restore revives revoked secrets, so no client may reach the pod until an operator has reviewed
// its state. A Service with restoreLabel in its selector matches no pod.
const restoreLabel = "doubledutch-restore"

// clientServices returns the Services through which a client can reach a pod. That includes a
// headless Service whatever its ports are, because it resolves to the pod's own address.
func clientServices(t *testing.T, all objects) []*corev1.Service {
	t.Helper()
	isClientPort := func(port corev1.ServicePort) bool { return port.TargetPort.StrVal != "peers" }

	var services []*corev1.Service
	for _, object := range all {
		service, ok := object.(*corev1.Service)
		if !ok {
			continue
		}
		isHeadless := service.Spec.ClusterIP == corev1.ClusterIPNone
		if isHeadless || slices.ContainsFunc(service.Spec.Ports, isClientPort) {
			services = append(services, service)
		}
	}

	if len(services) == 0 {
		t.Fatal("there is no Service for clients")
	}
	return services
}

func TestChartKeepsClientsAwayOnlyDuringARestore(t *testing.T) {
	for _, restoring := range []bool{true, false} {
		for _, podServices := range []bool{true, false} {
			values := fmt.Sprintf("{restore: {enabled: %t}, podServices: %t}", restoring, podServices)
			for _, service := range clientServices(t, render(t, values)) {
				if _, closed := service.Spec.Selector[restoreLabel]; closed != restoring {
					t.Errorf("%s: the Service %s selects %v", values, service.Name, service.Spec.Selector)
				}
			}
		}
	}
}

func TestRestoreComponentKeepsClientsAway(t *testing.T) {
	const file = manifests + "/components/pod-services/services.yaml"
	podServices, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all := read(t)
	all.add(t, file, string(podServices))

	closed := servicesClosedByRestore(t)
	for _, service := range clientServices(t, all) {
		if !closed.MatchString(service.Name) {
			t.Errorf("the Service %s leads to the pod during a restore", service.Name)
		}
	}
}

// servicesClosedByRestore matches the names of the Services to whose selectors the component
// "restore" adds restoreLabel.
func servicesClosedByRestore(t *testing.T) *regexp.Regexp {
	t.Helper()
	text, err := os.ReadFile(manifests + "/components/restore/kustomization.yaml")
	if err != nil {
		t.Fatal(err)
	}

	var component struct {
		Patches []struct {
			Target struct{ Kind, Name string }
			Patch  string
		}
	}
	if err := yaml.Unmarshal(text, &component); err != nil {
		t.Fatal(err)
	}

	var names []string
	for _, patch := range component.Patches {
		addsLabel := strings.Contains(patch.Patch, "op: add, path: /spec/selector/"+restoreLabel)
		if patch.Target.Kind == "Service" && addsLabel {
			names = append(names, patch.Target.Name)
		}
	}
	// Kustomize anchors a target's name in the same way.
	return regexp.MustCompile("^(?:" + strings.Join(names, "|") + ")$")
}
