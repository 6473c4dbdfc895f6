//go:build clients

package readme

import (
	"bytes"
	"context"
	"os/exec"
	"regexp"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// transcripts maps scripts in examples/ to the patterns that their output must match, in order.
var transcripts = map[string][]string{
	"stuck_lock.sh": {
		`worker-3 +exclusive +\d+ .* nightly run\n`, `worker-7 +exclusive +1 `, `worker-8 +exclusive +2 `,
		`asked worker-3 to release the lock within 30s\n`, `ops asked at .*: the backup needs to start\n`,
		`broke the lease on `, `worker-7 has the lock\.\n`,
		`The lease was force-released by ops: worker-3 hung, host shut down\.\n\(exit code 4\)\n`,
		`handed ".*" over to worker-9\n`,
		`worker-9 .* still held\n`, `worker-7 .* handed over to worker-9\n`, `worker-3 .* broken by ops: worker-3 hung, host shut down\n`,
		`history .* --at .*\n.*\nworker-3 .* broken by ops: .*\n$`,
	},
}

func TestTranscripts(t *testing.T) {
	for name, want := range transcripts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath("bash"); err != nil {
				prereq.Missing(t, "bash")
			}
			h := startServer(t)
			ctx, cancel := context.WithTimeout(t.Context(), document.Timeout)
			defer cancel()
			cmd := exec.CommandContext(ctx, "bash", "../../../examples/"+name)
			cmd.Env = append(document.Environment(), "DOUBLEDUTCH_SERVER=http://"+h.Address, "BIN="+h.Program)
			var out, stderr bytes.Buffer
			cmd.Stdout, cmd.Stderr = &out, &stderr
			if err := cmd.Run(); err != nil {
				t.Fatalf("%v; output:\n%s\n%s", err, out.String(), stderr.String())
			}
			rest := out.Bytes()
			for _, w := range want {
				at := regexp.MustCompile(w).FindIndex(rest)
				if at == nil {
					t.Fatalf("no match for %q in the expected order; output:\n%s\n%s", w, out.String(), stderr.String())
				}
				rest = rest[at[1]:]
			}
		})
	}
}
