package serve

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// duplicateSignalWindow is the time within which a repeated signal is ignored. Tools such as
// timeout(1) signal both a process and its group, so the signal can arrive twice.
const duplicateSignalWindow = time.Second

// untilSignal returns a context that is cancelled by the first SIGINT or SIGTERM, or by stop. A
// further signal exits the process immediately, unless it is a duplicate of the first.
func untilSignal(log *slog.Logger) (ctx context.Context, stop context.CancelFunc) {
	ctx, stop = context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		handleSignals(ctx, signals, log, stop)
		os.Exit(exitcode.Interrupted)
	}()
	return ctx, stop
}

// handleSignals calls stop at the first signal, and returns at the next one that is not a
// duplicate.
func handleSignals(ctx context.Context, signals <-chan os.Signal, log *slog.Logger, stop func()) {
	var first os.Signal
	var firstAt time.Time
	for received := range signals {
		switch {
		case ctx.Err() == nil:
			first = received
			firstAt = time.Now()
			log.Info("stopping", "signal", received.String())
			stop()
		case received == first && time.Since(firstAt) < duplicateSignalWindow:
			log.Debug("ignoring a duplicate signal", "signal", received.String())
		default:
			log.Warn("received a second signal; stopping immediately", "signal", received.String())
			return
		}
	}
}

// exitAfter exits the process if it is still running limit after ctx has ended, which means that
// start-up or shutdown hangs.
func exitAfter(ctx context.Context, limit time.Duration, log *slog.Logger) {
	context.AfterFunc(ctx, func() {
		time.AfterFunc(limit, func() {
			log.Error("shutdown exceeded --shutdown-timeout; exiting with all acknowledged writes on disk")
			os.Exit(exitcode.Failure)
		})
	})
}

// feedWatchdog sends keep-alive messages to systemd, if the unit sets WatchdogSec=. Each message is
// sent only after alive has returned.
func feedWatchdog(alive func()) {
	timeout, err := daemon.SdWatchdogEnabled(false)
	if err != nil || timeout == 0 {
		return
	}

	for range time.Tick(timeout / 3) {
		alive()
		_, _ = daemon.SdNotify(false, daemon.SdNotifyWatchdog) // if it is lost, systemd restarts the server
	}
}
