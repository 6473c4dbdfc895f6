//go:build linux && clients

package typescript

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/external"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const client = "../../../clients/typescript"

// TestTypeScriptClient runs each of the client's tests as a subtest.
func TestTypeScriptClient(t *testing.T) {
	t.Parallel()
	node := prereq.Tool(t, "node")
	if _, err := os.Stat(filepath.Join(client, "node_modules", "tsc")); err != nil {
		prereq.Missing(t, "the compiler in clients/typescript (npm ci)")
	}
	binary := filepath.Join(t.TempDir(), "doubledutch")
	if err := harness.Build(binary); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), external.Timeout)
	defer cancel()
	cmd := external.CommandWithBrowser(ctx, node, "test/run.mjs", "--lines")
	cmd.Dir = client
	cmd.Env = append(document.Environment(), "DOUBLEDUTCH_PROGRAM="+binary)
	external.Run(t, cmd, 60)
}
