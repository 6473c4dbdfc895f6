package cli_test

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestServeRejectsMisspelledAPIKeyVariable(t *testing.T) {
	doubledutch(t, "serve", "--volatile", "--listen", "127.0.0.1:0").withEnv("DOUBLEDUTCH_APIKEY=secret").check(exitcode.Usage, "it is written DOUBLEDUTCH_API_KEY")
}
