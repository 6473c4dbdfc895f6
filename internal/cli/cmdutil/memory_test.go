package cmdutil

import (
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// An ordinary file stands in for the cgroup. test/e2e checks that the server finds the real one.
func TestMemoryLimitFollowsTheCgroup(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	previous := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(previous)

	file := filepath.Join(t.TempDir(), "memory.max")
	read := func() (uint64, error) {
		text, err := os.ReadFile(file)
		if err != nil {
			return 0, err
		}
		return strconv.ParseUint(string(text), 10, 64)
	}

	synctest.Test(t, func(t *testing.T) {
		followMemoryLimit(t.Context(), slog.New(slog.DiscardHandler), cappedAt(func() uint64 { return 8_000_000_000 }, read))

		for _, step := range []struct {
			memoryMax string
			want      int64
		}{
			{"1000000000", 880_000_000},
			{"4000000000", 3_520_000_000},
			{"nonsense", 3_520_000_000},
			{"2000000000", 1_760_000_000},
			{"200000000", 166_000_000},
			{"64000000000", 7_040_000_000}, // more than the machine has
		} {
			if err := os.WriteFile(file, []byte(step.memoryMax), 0o600); err != nil {
				t.Fatal(err)
			}
			synctest.Sleep(30 * time.Second)

			if got := debug.SetMemoryLimit(-1); got != step.want {
				t.Errorf("%+v: the limit is %d", step, got)
			}
		}
	})
}

func TestAUTOMEMLIMITReplacesTheDefaultShare(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	t.Setenv("AUTOMEMLIMIT", "0.5")
	previous := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(previous)

	followMemoryLimit(t.Context(), slog.New(slog.DiscardHandler), func() (uint64, error) { return 1_000_000_000, nil })

	if got := debug.SetMemoryLimit(-1); got != 500_000_000 {
		t.Errorf("the limit is %d, want half of the cgroup's", got)
	}
}
