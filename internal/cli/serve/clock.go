package serve

import (
	"context"
	"log/slog"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// awaitClock delays a server without data until the system clock has been set. Such a server may
// replace one whose state was lost, and only the clock puts its fencing tokens above that server's. It
// returns false if ctx ends first.
func (s *Cmd) awaitClock(ctx context.Context, log *slog.Logger) bool {
	isSet := func() bool { return time.Now().UnixNano() >= locktable.ClockOrigin }
	hasData := !s.startsEmpty() && !isNewFileSystem(s.DataDir)
	if hasData || isSet() {
		return true
	}

	log.Warn("the system clock is before 2026; waiting for it to be set, because the first fencing token comes from it",
		"clock", time.Now().UTC())
	for !isSet() {
		if cmdutil.Sleep(ctx, time.Second) != nil {
			return false
		}
	}
	return true
}
