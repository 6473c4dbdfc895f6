package cli

import (
	"io"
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
