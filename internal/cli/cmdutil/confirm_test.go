package cmdutil

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestConfirm(t *testing.T) {
	for line, good := range map[string]bool{"y\n": true, "YES": true, " yes \n": true, "n\n": false, "\n": false, "": false, "yikes\n": false} {
		var asked strings.Builder
		if err := Confirm(t.Context(), strings.NewReader(line), &asked, "sure?"); (err == nil) != good || asked.String() != "sure?" {
			t.Errorf("%q: %v after %q", line, err, asked.String())
		}
	}
}

func TestConfirmCanBeInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	in, out := io.Pipe()
	defer func() { _ = out.Close() }()
	if err := Confirm(ctx, in, io.Discard, "sure?"); exitcode.Of(err) != exitcode.Interrupted {
		t.Errorf("got %v, want death by SIGINT", err)
	}
}
