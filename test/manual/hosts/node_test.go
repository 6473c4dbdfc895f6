//go:build linux && clients

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func TestNodeServiceIsReplacedDuringARun(t *testing.T) {
	t.Parallel()
	node := prereq.Tool(t, "node")
	npm := prereq.Tool(t, "npm")

	dir := copyApplication(t, "node")
	saveExample(t, frameworksPage, "node", dir+"/server.mjs")
	run(t, exec.Command(npm, "install", "--prefix", dir, "--offline", "--no-audit", packTarball(t, npm)))

	testReplacement(t, "shop/report", harness.Command{
		Argv: []string{node, dir + "/server.mjs"},
		Env:  []string{"PORT=0"},
	})
}

// packTarball builds the TypeScript client's package, and returns its path.
func packTarball(t *testing.T, npm string) string {
	const tools = "clients/typescript/node_modules"

	sources := copySources(t, "package.json", "clients/typescript")
	must(t, os.Symlink(installed(t, tools), filepath.Join(sources, tools)))

	run(t, exec.Command(npm, "pack", sources, "--pack-destination", sources))
	return onlyMatch(t, sources+"/*.tgz")
}
