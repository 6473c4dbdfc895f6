package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"helm.sh/helm/v4/pkg/chart/common"
	commonutil "helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"
)

func podOf(t *testing.T, all objects) corev1.PodSpec {
	t.Helper()
	return get[appsv1.StatefulSet](t, all, "StatefulSet/doubledutch").Spec.Template.Spec
}

func TestChartUsesTLSUnlessItIsTurnedOff(t *testing.T) {
	for values, wantSecret := range map[string]string{
		"{}":                "doubledutch-tls",
		`{secret: ""}`:      "doubledutch-tls",
		"{secret: mine}":    "mine",
		"{insecure: false}": "doubledutch-tls",
		"{insecure: true}":  "",
	} {
		all := render(t, "{serviceMonitor: {enabled: true}, tls: "+values+"}")
		pod := podOf(t, all)
		server := pod.Containers[0]
		monitor := get[monitoringv1.ServiceMonitor](t, all, "ServiceMonitor/doubledutch")

		secret := ""
		for _, volume := range pod.Volumes {
			if volume.Name == "tls" {
				secret = volume.Secret.SecretName
			}
		}
		if secret != wantSecret {
			t.Errorf("%s: the pod mounts the Secret %q, want %q", values, secret, wantSecret)
		}

		for part, usesTLS := range map[string]bool{
			"the flags":          slices.Contains(server.Args, "--tls-cert=/tls/tls.crt"),
			"the environment":    slices.Contains(server.Env, corev1.EnvVar{Name: "DOUBLEDUTCH_INSECURE", Value: "false"}),
			"the ServiceMonitor": monitor.Spec.Endpoints[0].TLSConfig != nil,
		} {
			if usesTLS != (wantSecret != "") {
				t.Errorf("%s: TLS in %s: %t", values, part, usesTLS)
			}
		}
	}
}

// fakeCluster is what the chart's calls of lookup see.
type fakeCluster struct{ client dynamic.Interface }

// GetClientFor implements engine.ClientProvider.
func (c fakeCluster) GetClientFor(apiVersion, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	resource, _ := meta.UnsafeGuessKindToResource(schema.FromAPIVersionAndKind(apiVersion, kind))
	return c.client.Resource(resource), true, nil
}

func liveObject(apiVersion, kind, name string) runtime.Object {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": apiVersion,
		"kind":       kind,
		"metadata":   map[string]any{"name": name, "namespace": "locks"},
	}}
}

// upgrade renders the chart as `helm upgrade` does in a cluster that has these objects.
func upgrade(t *testing.T, values string, live ...runtime.Object) error {
	t.Helper()
	set, err := common.ReadValues([]byte(values))
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := loader.Load(chart)
	if err != nil {
		t.Fatal(err)
	}
	release := common.ReleaseOptions{Name: "doubledutch", Namespace: "locks", Revision: 2, IsUpgrade: true}
	all, err := commonutil.ToRenderValues(loaded, set, release, common.DefaultCapabilities)
	if err != nil {
		t.Fatal(err)
	}

	_, err = engine.RenderWithClientProvider(loaded, all, fakeCluster{fake.NewSimpleDynamicClient(runtime.NewScheme(), live...)})
	return err
}

func TestChartUpgradeNeedsTheDefaultSecret(t *testing.T) {
	running := liveObject("apps/v1", "StatefulSet", "doubledutch")

	err := upgrade(t, "{}", running)
	for _, remedy := range []string{"create the Secret doubledutch-tls", "tls.insecure=true"} {
		if err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("got %v, want an error with %q", err, remedy)
		}
	}

	for name, err := range map[string]error{
		"with the Secret":       upgrade(t, "{}", running, liveObject("v1", "Secret", "doubledutch-tls")),
		"with another Secret":   upgrade(t, "{tls: {secret: mine}}", running),
		"without TLS":           upgrade(t, "{tls: {insecure: true}}", running),
		"without a StatefulSet": upgrade(t, "{}"),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestInsecureComponentEqualsTheChartWithoutTLS(t *testing.T) {
	if _, err := exec.LookPath("kubectl"); err != nil {
		t.Skip("this test needs kubectl")
	}
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "base"), os.DirFS(manifests)); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, "base", "components"), filepath.Join(dir, "components")); err != nil {
		t.Fatal(err)
	}
	const kustomization = "{resources: [base], components: [components/insecure]}"
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(kustomization), 0o600); err != nil {
		t.Fatal(err)
	}

	out, err := exec.Command("kubectl", "kustomize", dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	patched := objects{}
	patched.add(t, "the output of kubectl", string(out))

	// A patch moves the variables that it changes to the front.
	describe := func(pod corev1.PodSpec) string {
		slices.SortFunc(pod.Containers[0].Env, func(a, b corev1.EnvVar) int { return strings.Compare(a.Name, b.Name) })
		return withoutHelm(t, pod)
	}
	if got, want := describe(podOf(t, patched)), describe(podOf(t, render(t, "{tls: {insecure: true}}"))); got != want {
		t.Errorf("the component makes\n%s\nand the chart makes\n%s", got, want)
	}
}

func TestServiceMonitorEqualsTheCharts(t *testing.T) {
	const file = root + "/deploy/monitoring/servicemonitor.yaml"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	plain := objects{}
	plain.add(t, file, string(text))

	describe := func(all objects) string {
		endpoint := get[monitoringv1.ServiceMonitor](t, all, "ServiceMonitor/doubledutch").Spec.Endpoints[0]
		endpoint.Interval = ""
		return withoutHelm(t, endpoint)
	}
	if got, want := describe(plain), describe(render(t, "{serviceMonitor: {enabled: true}}")); got != want {
		t.Errorf("the file has\n%s\nand the chart makes\n%s", got, want)
	}
}
