package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/serve"
)

func TestUnknownVariables(t *testing.T) {
	app := newParser(&grammar{}, &cmdutil.Console{Out: io.Discard, Err: io.Discard}).Model
	const known, warning, fatal = "", "warning", "error"
	for name, want := range map[string]string{
		"API_KEY": known, "KEY": known, "LOCK": known, "TOKEN": known, "FENCING_TOKEN": known, "SERVER": known, "TTL": known, "ZONE": known,
		"SERVICE_HOST": known, "SERVICE_PORT_HTTP": known, "PORT_7333_TCP_ADDR": known, "PORT_7333_TCP": known, "PEERS_SERVICE_HOST": known,
		"APIKEY": fatal, "API_KEYS": fatal, "TLSCERT": fatal, "AUDIT_LOGS": fatal,
		"MAX_CLUSTER_VERSION": known, "MAX_CLUSTER_VERSON": fatal, "MAX_CLUSTER_VERSIOM": fatal, "MAX_CLUSTER_VERSOIN": warning,
		"CLUSTERS": warning, "LISTN": warning, "DATADIR": warning, "API_KYE_FILE": warning, "COLOUR": warning, "PORT": warning,
	} {
		unknown, err := serve.UnknownVariables(app, []string{"HOME=/", "DOUBLEDUTCH_PORT=tcp://10.0.0.1:7333", "DOUBLEDUTCH_" + name + "=x"})
		got := known
		if err != nil {
			got = fatal
		} else if len(unknown) > 0 {
			got = warning
		}
		if got != want {
			t.Errorf("%s: got %q (%v, %v), want %q", name, got, unknown, err, want)
		}
	}
}

func TestMaxClusterVersionAcceptsNumbers(t *testing.T) {
	for value, want := range map[string]uint32{"0": 0, "10": 10, "010": 10, "999": 999} {
		t.Setenv("DOUBLEDUTCH_MAX_CLUSTER_VERSION", value)

		parsed, err := parse(t, "serve")
		if got := parsed.Serve.MaxClusterVersion; err != nil || got != want {
			t.Errorf("%q: got %d and the error %v, want %d", value, got, err, want)
		}
	}
}

func TestMaxClusterVersionRejectsOtherValues(t *testing.T) {
	for value, want := range map[string]string{"-1": "-1", "true": "true", "v10": "v10"} {
		t.Setenv("DOUBLEDUTCH_MAX_CLUSTER_VERSION", value)

		if _, err := parse(t, "serve"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got the error %v, want one with %q", value, err, want)
		}
	}
}

func TestMisspelledMaxClusterVersionIsHarmlessBesideTheSetting(t *testing.T) {
	t.Setenv("DOUBLEDUTCH_MAX_CLUSTER_VERSON", "10")
	t.Setenv("DOUBLEDUTCH_MAX_CLUSTER_VERSION", "10")

	if _, err := parse(t, "serve"); err != nil {
		t.Error(err)
	}
}
