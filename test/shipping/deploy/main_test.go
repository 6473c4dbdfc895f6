//go:build linux && release

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

const root = "../../.."

// program is the path of the binary, statically linked as in the image.
var program string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "doubledutch-deploy")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	program = filepath.Join(dir, "doubledutch")
	if err := harness.Build(program); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
