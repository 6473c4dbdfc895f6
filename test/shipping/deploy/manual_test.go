//go:build linux && release

package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// fakeHelm keeps the release's values in the file values.json. test/shipping/kubernetes runs the same
// steps with the real programs.
const fakeHelm = `
helm() {
	case $1 in
	get) cat values.json ;;
	upgrade) cat >next.json && mv next.json values.json ;;
	esac
}
kubectl() { cat values.json; }
`

// A step that replaced extraEnv would end a hold of the cluster version, which cannot be undone. One
// that replaced extraArgs would change the server limits.
func TestManualAddsToTheChartsLists(t *testing.T) {
	t.Parallel()
	prereq.Tool(t, "jq")
	page, err := os.ReadFile(filepath.Join(root, "docs/operate/kubernetes.md"))
	if err != nil {
		t.Fatal(err)
	}

	var steps strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], "helm upgrade") && strings.Contains(block[1], "extra") {
			steps.WriteString(block[1])
		}
	}

	// The second round finishes the upgrade, and must add nothing twice.
	script := fakeHelm + `echo "$0" >values.json; for CLUSTER_VERSION in 10 11; do ` + steps.String() + `done >&2; cat values.json`

	type variable struct{ Name, Value string }
	added := []variable{{"DOUBLEDUTCH_ISSUER_CA", "/kubernetes/ca.crt"}, {"DOUBLEDUTCH_MAX_CLUSTER_VERSION", "11"}}

	type lists struct {
		ExtraEnv  []variable
		ExtraArgs []string
	}
	for before, kept := range map[string]lists{
		`null`: {}, // what Helm prints for a release without values
		`{"extraEnv": [{"name": "TZ", "value": "UTC"}], "extraArgs": ["--max-locks=500000"]}`: {
			ExtraEnv:  []variable{{"TZ", "UTC"}},
			ExtraArgs: []string{"--max-locks=500000"},
		},
	} {
		cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script, before)
		cmd.Dir = t.TempDir()
		var stderr strings.Builder
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v\n%s", err, &stderr)
		}

		var after lists
		if err := json.Unmarshal(out, &after); err != nil {
			t.Fatal(err)
		}
		if want := slices.Concat(kept.ExtraEnv, added); !slices.Equal(after.ExtraEnv, want) {
			t.Errorf("from %s: got %v, want %v", before, after.ExtraEnv, want)
		}
		if want := append(kept.ExtraArgs, "--audit-log=/dev/stdout"); !slices.Equal(after.ExtraArgs, want) {
			t.Errorf("from %s: got %v, want %v", before, after.ExtraArgs, want)
		}
	}
}

// Node a came back with an empty disk, and node b has been gone since before the last restore.
const lostClusterTest = `
evaluation_interval: 1d
tests:
  - interval: 1d
    input_series:
      - {series: 'doubledutch_fencing_epoch{job="doubledutch", instance="a"}', values: '2 3 0x25'}
      - {series: 'doubledutch_fencing_epoch{job="doubledutch", instance="b"}', values: '2'}
    promql_expr_test:
      - {expr: %q, eval_time: 25d, exp_samples: [{labels: '{}', value: 3}]}
`

func TestManualFindsTheEpochOfALostCluster(t *testing.T) {
	t.Parallel()
	query := printedQuery(t, "docs/operate/recovery.md", "doubledutch_fencing_epoch")

	path := filepath.Join(t.TempDir(), "epoch.yaml")
	if err := os.WriteFile(path, fmt.Appendf(nil, lostClusterTest, query), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "test", "rules", path)
}
