package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

const manifests = root + "/deploy/kubernetes"

// objects holds decoded Kubernetes objects, keyed by "Kind/name".
type objects map[string]any

// decode decodes one document strictly: an unknown or misplaced field is an error.
func decode(text []byte) (string, any, error) {
	var head struct {
		metav1.TypeMeta   `json:",inline"`
		metav1.ObjectMeta `json:"metadata"`
	}
	if err := yaml.Unmarshal(text, &head); err != nil {
		return "", nil, err
	}
	kinds := map[string]any{
		"v1 ConfigMap":                            &corev1.ConfigMap{},
		"v1 Service":                              &corev1.Service{},
		"apps/v1 StatefulSet":                     &appsv1.StatefulSet{},
		"policy/v1 PodDisruptionBudget":           &policyv1.PodDisruptionBudget{},
		"networking.k8s.io/v1 NetworkPolicy":      &networkingv1.NetworkPolicy{},
		"networking.k8s.io/v1 Ingress":            &networkingv1.Ingress{},
		"monitoring.coreos.com/v1 ServiceMonitor": &monitoringv1.ServiceMonitor{},
		"monitoring.coreos.com/v1 PrometheusRule": &monitoringv1.PrometheusRule{},
	}
	object, ok := kinds[head.APIVersion+" "+head.Kind]
	if !ok {
		return "", nil, fmt.Errorf("unexpected %s %s", head.APIVersion, head.Kind)
	}
	return head.Kind + "/" + head.Name, object, yaml.UnmarshalStrict(text, object)
}

func read(t *testing.T) objects {
	t.Helper()
	var k struct{ Resources []string }
	text, err := os.ReadFile(filepath.Join(manifests, "kustomization.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(text, &k); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(manifests + "/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if len(files) != len(k.Resources)+1 {
		t.Errorf("kustomization.yaml lists %v, of %d other files", k.Resources, len(files)-1)
	}
	all := objects{}
	for _, file := range k.Resources {
		text, err := os.ReadFile(filepath.Join(manifests, file))
		if err != nil {
			t.Fatal(err)
		}
		all.add(t, file, string(text))
	}
	return all
}

// add decodes the documents of a file.
func (all objects) add(t *testing.T, file, text string) {
	t.Helper()
	for doc := range strings.SplitSeq(text, "\n---\n") {
		name, object, err := decode([]byte(doc))
		if err != nil {
			t.Fatalf("%s: %v\n%s", file, err, doc)
		}
		all[name] = object
	}
}

// forManifestsAndChart runs a test on the plain manifests, and on the chart with its optional
// features enabled.
func forManifestsAndChart(t *testing.T, test func(t *testing.T, all objects)) {
	t.Helper()
	t.Run("manifests", func(t *testing.T) { test(t, read(t)) })
	t.Run("chart", func(t *testing.T) {
		test(t, render(t, `{tls: {secret: a-certificate}, serviceMonitor: {enabled: true}, storage: {className: fast}, imagePullSecrets: [{name: a}]}`))
	})
}

func get[T any](t *testing.T, all objects, name string) *T {
	t.Helper()
	object, ok := all[name].(*T)
	if !ok {
		t.Fatalf("there is no %s", name)
	}
	return object
}

func TestStatefulSet(t *testing.T) { forManifestsAndChart(t, checkStatefulSet) }

func checkStatefulSet(t *testing.T, all objects) {
	t.Helper()
	set := get[appsv1.StatefulSet](t, all, "StatefulSet/doubledutch")
	pod := set.Spec.Template.Spec
	c := pod.Containers[0]
	want := func(what string, ok bool) {
		t.Helper()
		if !ok {
			t.Errorf("check failed: %s", what)
		}
	}
	want("three replicas", *set.Spec.Replicas == 3)
	want("all pods start at once", set.Spec.PodManagementPolicy == appsv1.ParallelPodManagement)
	want("the peers' service is the set's", set.Spec.ServiceName == get[corev1.Service](t, all, "Service/doubledutch-peers").Name)
	want("the selector fits the pods", reflect.DeepEqual(set.Spec.Selector.MatchLabels, set.Spec.Template.Labels))
	want("a pod goes when the others are there", slices.Equal(c.Lifecycle.PreStop.Exec.Command, []string{"/bin/doubledutch", "cluster", "wait", "--within=300s", "--linger=5s"}))
	want("more grace than that and --shutdown-timeout", *pod.TerminationGracePeriodSeconds > 300+5+10)
	want("a process that fails its probes is killed before preStop ends", *c.LivenessProbe.TerminationGracePeriodSeconds <= 10 && *c.StartupProbe.TerminationGracePeriodSeconds <= 10)
	want("no token of the API server", !*pod.AutomountServiceAccountToken)
	want("not root", *pod.SecurityContext.RunAsNonRoot && *pod.SecurityContext.RunAsUser == 65532 && *pod.SecurityContext.FSGroup == 65532)
	want("seccomp", pod.SecurityContext.SeccompProfile.Type == corev1.SeccompProfileTypeRuntimeDefault)
	want("read-only root", *c.SecurityContext.ReadOnlyRootFilesystem && !*c.SecurityContext.AllowPrivilegeEscalation)
	want("no capabilities", slices.Equal(c.SecurityContext.Capabilities.Drop, []corev1.Capability{"ALL"}) && c.SecurityContext.Capabilities.Add == nil)
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe} {
		want("an overload causes no restart", probe.PeriodSeconds*probe.FailureThreshold >= 300)
	}
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		want("a flood of connections fails no probe", probe.HTTPGet.Port.StrVal == "health" && probe.HTTPGet.Scheme == "")
	}
	want("alive is /healthz", c.LivenessProbe.HTTPGet.Path == "/healthz" && c.StartupProbe.HTTPGet.Path == "/healthz")
	want("ready is /readyz", c.ReadinessProbe.HTTPGet.Path == "/readyz")
	want("spread over machines", pod.TopologySpreadConstraints[0].TopologyKey == corev1.LabelHostname &&
		pod.TopologySpreadConstraints[0].WhenUnsatisfiable == corev1.DoNotSchedule &&
		reflect.DeepEqual(pod.TopologySpreadConstraints[0].LabelSelector, set.Spec.Selector))
	want("a memory limit", !c.Resources.Limits.Memory().IsZero())
	checkMounts(t, set, all)
	checkPorts(t, &c, all)
}

// checkMounts checks that every path in the flags is on a declared volume.
func checkMounts(t *testing.T, set *appsv1.StatefulSet, all objects) {
	t.Helper()
	volumes := map[string]bool{}
	for _, v := range set.Spec.Template.Spec.Volumes {
		volumes[v.Name] = true
		if v.ConfigMap != nil {
			get[corev1.ConfigMap](t, all, "ConfigMap/"+v.ConfigMap.Name)
		}
	}
	for _, v := range set.Spec.VolumeClaimTemplates {
		volumes[v.Name] = true
	}
	c := set.Spec.Template.Spec.Containers[0]
	for _, m := range c.VolumeMounts {
		if !volumes[m.Name] {
			t.Errorf("no volume %s", m.Name)
		}
	}
	for _, arg := range c.Args {
		_, path, found := strings.Cut(arg, "=/")
		inside := func(m corev1.VolumeMount) bool { return strings.HasPrefix("/"+path, m.MountPath+"/") }
		if found && !slices.ContainsFunc(c.VolumeMounts, inside) {
			t.Errorf("%s is on no volume", arg)
		}
	}
}

// checkPorts checks that every port reference names one of the container's ports.
func checkPorts(t *testing.T, c *corev1.Container, all objects) {
	t.Helper()
	known := map[string]int32{}
	for _, p := range c.Ports {
		known[p.Name] = p.ContainerPort
		listens := regexp.MustCompile(fmt.Sprintf(`listen=0\.0\.0\.0:%d$`, p.ContainerPort))
		if !slices.ContainsFunc(c.Args, listens.MatchString) {
			t.Errorf("no flag listens on container port %d", p.ContainerPort)
		}
	}
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if known[probe.HTTPGet.Port.StrVal] == 0 {
			t.Errorf("a probe uses unknown port %v", probe.HTTPGet.Port)
		}
	}
	for _, name := range []string{"Service/doubledutch", "Service/doubledutch-peers", "Service/doubledutch-join"} {
		for _, p := range get[corev1.Service](t, all, name).Spec.Ports {
			if known[p.TargetPort.StrVal] != p.Port {
				t.Errorf("%s leads from %d to %v", name, p.Port, p.TargetPort)
			}
		}
	}
	for _, rule := range get[networkingv1.NetworkPolicy](t, all, "NetworkPolicy/doubledutch").Spec.Ingress {
		if known[rule.Ports[0].Port.StrVal] == 0 {
			t.Errorf("the policy names port %v", rule.Ports[0].Port)
		}
	}
}

func TestServicesAndPolicies(t *testing.T) { forManifestsAndChart(t, checkServicesAndPolicies) }

func checkServicesAndPolicies(t *testing.T, all objects) {
	t.Helper()
	peers := get[corev1.Service](t, all, "Service/doubledutch-peers").Spec
	if peers.ClusterIP != corev1.ClusterIPNone || !peers.PublishNotReadyAddresses {
		t.Error("the peer service does not publish pods that are not ready")
	}
	if s := get[corev1.Service](t, all, "Service/doubledutch").Spec; s.PublishNotReadyAddresses || s.ClusterIP != "" {
		t.Error("clients are sent to nodes that are not ready")
	}
	if get[corev1.Service](t, all, "Service/doubledutch-join").Spec.PublishNotReadyAddresses {
		t.Error("pods join through nodes that are not ready")
	}
	labels := get[appsv1.StatefulSet](t, all, "StatefulSet/doubledutch").Spec.Template.Labels
	budget := get[policyv1.PodDisruptionBudget](t, all, "PodDisruptionBudget/doubledutch").Spec
	if budget.MaxUnavailable.IntValue() != 1 || !reflect.DeepEqual(budget.Selector.MatchLabels, labels) {
		t.Errorf("the budget: %v of %v", budget.MaxUnavailable, budget.Selector)
	}
	policy := get[networkingv1.NetworkPolicy](t, all, "NetworkPolicy/doubledutch").Spec
	if !reflect.DeepEqual(policy.PodSelector.MatchLabels, labels) {
		t.Errorf("the policy is for %v", policy.PodSelector)
	}

	peerRules := slices.DeleteFunc(slices.Clone(policy.Ingress), func(rule networkingv1.NetworkPolicyIngressRule) bool {
		return !opensPeerPort(rule)
	})
	if len(peerRules) != 1 {
		t.Fatalf("%d rules open the peer port, want one", len(peerRules))
	}
	onlyNodes := []networkingv1.NetworkPolicyPeer{{PodSelector: &policy.PodSelector}}
	if from := peerRules[0].From; !reflect.DeepEqual(from, onlyNodes) {
		t.Errorf("the peer port is open to %v", from)
	}
}

// opensPeerPort reports whether a rule may apply to the peer port. A rule without ports applies to all.
func opensPeerPort(rule networkingv1.NetworkPolicyIngressRule) bool {
	return len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, func(p networkingv1.NetworkPolicyPort) bool {
		return p.Port == nil || p.EndPort != nil || p.Port.String() == "peers" || p.Port.String() == "7334"
	})
}

func TestConfigOfEachPod(t *testing.T) { forManifestsAndChart(t, checkConfigOfEachPod) }

// checkConfigOfEachPod checks that every pod's configuration bootstraps the same cluster.
func checkConfigOfEachPod(t *testing.T, all objects) {
	t.Helper()
	data := get[corev1.ConfigMap](t, all, "ConfigMap/doubledutch").Data
	replicas := int(*get[appsv1.StatefulSet](t, all, "StatefulSet/doubledutch").Spec.Replicas)
	if len(data) != replicas {
		t.Errorf("%d files for %d pods", len(data), replicas)
	}
	for i := range replicas {
		pod := fmt.Sprintf("doubledutch-%d", i)
		if data[pod+".json"] == "" || data[pod+".json"] != data["doubledutch-0.json"] {
			t.Errorf("%s: %q", pod, data[pod+".json"])
		}
		if !strings.Contains(data[pod+".json"], fmt.Sprintf("%s=%s.doubledutch-peers:7334", pod, pod)) {
			t.Errorf("%s is not in its cluster", pod)
		}
	}
}

func TestInvalidManifestIsRejected(t *testing.T) {
	const head = "apiVersion: v1\nkind: Service\nmetadata: {name: a}\n"
	for name, text := range map[string]string{
		"unknown field":  head + "spec: {clusterIPP: None}",
		"misplaced":      head + "ports: []",
		"twice":          head + "spec: {clusterIP: None}\nspec: {}",
		"wrong type":     head + "spec: {ports: 80}",
		"unknown object": "apiVersion: v2\nkind: Service",
	} {
		t.Run(name, func(t *testing.T) {
			if _, _, err := decode([]byte(text)); err == nil {
				t.Error("it was accepted")
			}
		})
	}
}
