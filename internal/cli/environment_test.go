package cli

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/serve"
)

func TestStrayVariables(t *testing.T) {
	app := newParser(&grammar{}, &cmdutil.Console{Out: io.Discard, Err: io.Discard}).Model
	for name, want := range map[string]string{
		"API_KEY": "", "APIKEY": "API_KEY", "API_KEYS": "API_KEY", "API_KYE_FILE": "stray", "LISTN": "LISTEN", "LISTEM": "LISTEN", "DATADIR": "DATA_DIR",
		"KEY": "", "LOCK": "", "TOKEN": "", "SERVER": "", "TTL": "", "COLOUR": "stray", "SERVICE_HOST": "", "SERVICE_PORT_HTTP": "", "PORT": "stray",
		"PORT_7333_TCP_ADDR": "", "PORT_7333_TCP": "", "PEERS_SERVICE_HOST": "",
	} {
		strays, err := serve.UnknownVariables(app, []string{"HOME=/", "DOUBLEDUTCH_PORT=tcp://10.0.0.1:7333", "DOUBLEDUTCH_" + name + "=x"})
		switch {
		case want == "" && err == nil && strays == nil:
		case want == "stray" && err == nil && slices.Equal(strays, []string{"DOUBLEDUTCH_" + name}):
		case want != "" && err != nil && strings.HasSuffix(err.Error(), "it is written DOUBLEDUTCH_"+want):
		default:
			t.Errorf("%s: %v, %v", name, strays, err)
		}
	}
}
