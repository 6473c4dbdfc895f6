//go:build linux

package typescript

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/document"
	"github.com/doubledutch-lock/doubledutch/test/foreign"
	"github.com/doubledutch-lock/doubledutch/test/rig"
)

const client = "../../clients/typescript"

// TestTypeScriptClient runs the tests of the client, each as a test of its own.
func TestTypeScriptClient(t *testing.T) {
	t.Parallel()
	node := foreign.Find(t, "node")
	if _, err := os.Stat(filepath.Join(client, "node_modules", "tsc")); err != nil {
		foreign.Missing(t, "the compiler in clients/typescript (npm ci)")
	}
	program := filepath.Join(t.TempDir(), "doubledutch")
	if err := rig.Build(program); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), foreign.Patience)
	defer cancel()
	cmd := foreign.CommandWithBrowser(ctx, node, "test/run.mjs", "--lines")
	cmd.Dir = client
	cmd.Env = append(document.Environment(), "DOUBLEDUTCH_PROGRAM="+program)
	foreign.Run(t, cmd, 60)
}
