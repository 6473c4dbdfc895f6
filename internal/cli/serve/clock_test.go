package serve

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// dirWith returns a directory that contains the given directories.
func dirWith(t *testing.T, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestOnlyAServerWithoutDataWaitsForItsClock(t *testing.T) {
	for _, test := range []struct {
		name     string
		volatile bool
		dataDir  string
		wantWait time.Duration
	}{
		{name: "in memory", volatile: true, wantWait: time.Minute},
		{name: "no directory", dataDir: filepath.Join(t.TempDir(), "data"), wantWait: time.Minute},
		{name: "new file system", dataDir: dirWith(t, "lost+found"), wantWait: time.Minute},
		{name: "data", dataDir: dirWith(t, "snapshots")},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(time.Unix(0, locktable.ClockOrigin)) - time.Minute)
			var cmd Cmd
			cmd.Volatile = test.volatile
			cmd.DataDir = test.dataDir

			var log strings.Builder
			start := time.Now()
			mayServe := cmd.awaitClock(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))

			if waited := time.Since(start); !mayServe || waited != test.wantWait {
				t.Errorf("%s: got %t after %v, want true after %v", test.name, mayServe, waited, test.wantWait)
			}
			if says := strings.Contains(log.String(), "before 2026"); says != (test.wantWait > 0) {
				t.Errorf("%s: got the log %q", test.name, log.String())
			}
		})
	}
}

func TestSignalEndsTheWaitForTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		var cmd Cmd
		cmd.Volatile = true
		if cmd.awaitClock(ctx, slog.New(slog.DiscardHandler)) {
			t.Error("the server may serve in the year 2000")
		}
	})
}
