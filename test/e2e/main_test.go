//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

var (
	// The server binary, without and (where available) with the race detector.
	plainBinary, racedBinary string
	// scratch is a temporary directory for the whole run.
	scratch string
)

func TestMain(m *testing.M) {
	if os.Getenv(clockOffsetEnv) != "" {
		os.Exit(runWithShiftedClock(os.Args[1:]))
	}
	prereq.ClearSettings()
	prereq.ShortTests("TestREADMERequests", "TestEveryProtocolSharesTheLocks", "TestQueuePositionsSurviveKill", "TestSessionsSurviveKill",
		"TestDataDirInUseIsRejected", "TestTLSVersions", "TestLockTableReadsNoClock", "TestNodeUsesMonotonicTimeOnly")
	prereq.Parallel(5)
	os.Exit(run(m))
}

func run(m *testing.M) int {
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
	if leaks := detector.search(); len(leaks) > 0 {
		fmt.Fprintf(os.Stderr, "FAIL: found %d leaks or crashes in the servers' output:\n", len(leaks))
		for _, l := range leaks[:min(len(leaks), 20)] {
			fmt.Fprintln(os.Stderr, "  "+l)
		}
		return 1
	}
	fmt.Println(detector.summary())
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
