//go:build clients

package conformance

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

func init() {
	register(driver{name: "typescript", actsAsApplication: true, start: startTypeScriptDriver})
}

// startTypeScriptDriver bundles the driver with the client's sources and runs it in Node.
func startTypeScriptDriver(t *testing.T, env []string) transport {
	const client = "../../clients/typescript"
	node, esbuild := prereq.Tool(t, "node"), filepath.Join(client, "node_modules/esbuild/bin/esbuild")
	if _, err := os.Stat(esbuild); err != nil {
		prereq.Missing(t, "esbuild in clients/typescript (npm ci)")
	}
	bundle := filepath.Join(t.TempDir(), "driver.mjs")
	out, err := exec.Command(esbuild, filepath.Join(client, "test/conformance-driver.ts"), "--bundle",
		"--platform=node", "--format=esm", "--target=node18", "--outfile="+bundle).CombinedOutput()
	if err != nil {
		t.Fatalf("esbuild: %v\n%s", err, out)
	}
	return startProcess(t, exec.Command(node, bundle), env)
}
