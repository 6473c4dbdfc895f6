package cli_test

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestServeRejectsMisspelledAPIKeyVariable(t *testing.T) {
	doubledutch(t, "serve", "--volatile", "--listen", "127.0.0.1:0").withEnv("DOUBLEDUTCH_APIKEY=secret").check(exitcode.Usage, "rename it to DOUBLEDUTCH_API_KEY")
}

func TestServeWarnsAboutOtherUnknownVariables(t *testing.T) {
	s := startServer(t, doubledutch(t, "--volatile", "--api-key", "key").withEnv("DOUBLEDUTCH_CLUSTERS=eu,us", "DOUBLEDUTCH_API_KEY2=next"))
	waitFor(t, func() bool {
		return strings.Contains(s.log.String(), "DOUBLEDUTCH_CLUSTERS (did you mean DOUBLEDUTCH_CLUSTER?)")
	})
}
