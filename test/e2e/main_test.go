//go:build linux

package e2e

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/harness"
)

// minParallel is how many tests run at once at least: most of them wait for most of their time.
const minParallel = 5

var (
	// plainBinary is the program, and racedBinary the same under the race detector where that is possible.
	plainBinary, racedBinary string
	// scratch is a directory of this run, removed at its end.
	scratch string
)

func TestMain(m *testing.M) {
	if os.Getenv(jumperEnv) != "" {
		os.Exit(jump(os.Args[1:]))
	}
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if p := flag.Lookup("test.parallel"); p != nil {
		if n, err := strconv.Atoi(p.Value.String()); err == nil && n < minParallel {
			_ = flag.Set("test.parallel", strconv.Itoa(minParallel))
		}
	}
	var err error
	if scratch, err = os.MkdirTemp("", "doubledutch-e2e"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	if err := buildAll(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := m.Run()
	if leaks := evidence.search(); len(leaks) > 0 {
		fmt.Fprintf(os.Stderr, "FAIL: the sweep of everything that the servers said found %d leaks:\n", len(leaks))
		for _, l := range leaks[:min(len(leaks), 20)] {
			fmt.Fprintln(os.Stderr, "  "+l)
		}
		return 1
	}
	fmt.Println(evidence.summary())
	return code
}

func buildAll() error {
	plainBinary, racedBinary = filepath.Join(scratch, "doubledutch"), filepath.Join(scratch, "doubledutch-race")
	if err := harness.Build(plainBinary); err != nil {
		return err
	}
	if testing.Short() {
		racedBinary = plainBinary
		return nil
	}
	return harness.BuildRaced(racedBinary)
}

// skipIfShort leaves a slow test to the race tier.
func skipIfShort(t *testing.T, reason string) {
	t.Helper()
	if testing.Short() {
		t.Skip(reason)
	}
}
