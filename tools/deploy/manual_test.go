package deploy

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"k8s.io/client-go/util/jsonpath"
	"sigs.k8s.io/yaml"
)

const kubernetesPage = root + "/docs/operate/kubernetes.md"

// findInPage returns the groups of the first match of pattern in a page of the manual.
func findInPage(t *testing.T, page, pattern string) []string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}

	match := regexp.MustCompile(pattern).FindStringSubmatch(string(text))
	if match == nil {
		t.Fatalf("nothing in %s matches %s", page, pattern)
	}
	return match[1:]
}

// A service mesh puts init containers of its own before the chart's.
func TestManualWaitsForTheRestoreContainer(t *testing.T) {
	condition := jsonpath.New("wait").AllowMissingKeys(true) // as in kubectl wait
	if err := condition.Parse(findInPage(t, kubernetesPage, `--for='jsonpath=(\S+)=true'`)[0]); err != nil {
		t.Fatal(err)
	}

	for status, want := range map[string]string{
		"phase: Pending": "",
		"initContainerStatuses: [{name: restore, started: true}]":                               "true",
		"initContainerStatuses: [{name: mesh, started: false}, {name: restore, started: true}]": "true",
		"initContainerStatuses: [{name: mesh, started: true}, {name: restore, started: false}]": "false",
	} {
		var pod any
		if err := yaml.Unmarshal([]byte("status: {"+status+"}"), &pod); err != nil {
			t.Fatal(err)
		}

		var got strings.Builder
		if err := condition.Execute(&got, pod); err != nil || got.String() != want {
			t.Errorf("%s: got %q (%v), want %q", status, got.String(), err, want)
		}
	}
}
