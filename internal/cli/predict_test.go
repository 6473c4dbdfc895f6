package cli

import (
	"slices"
	"strings"
	"testing"
)

func TestCompletionKeepsTheTLSFlags(t *testing.T) {
	want := strings.Fields("--ca-cert a --tls-client-cert b --tls-client-key=c --tls-server-cert d")
	if got := serverArgs(append([]string{"show", "--json"}, want...)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
