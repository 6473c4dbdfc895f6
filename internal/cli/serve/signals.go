package serve

import (
	"context"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// sameRequest: the same signal again within this time is the same request, since timeout(1) and others, which signal a whole process group,
// reach some of its processes twice.
const duplicateSignalWindow = time.Second

// untilSignal returns a context that ends with the first SIGINT or SIGTERM, or when stop is called. A signal after that
// ends the process at once, unless it is the first one again within sameRequest.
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

// handleSignals calls stop at the first signal, and returns at the next request.
func handleSignals(ctx context.Context, signals <-chan os.Signal, log *slog.Logger, stop func()) {
	var first os.Signal
	var at time.Time
	for s := range signals {
		switch {
		case ctx.Err() == nil:
			first, at = s, time.Now()
			log.Info("stopping", "signal", s.String())
			stop()
		case s == first && time.Since(at) < duplicateSignalWindow:
			log.Debug("the same signal again", "signal", s.String())
		default:
			log.Warn("another signal: the server stops at once", "signal", s.String())
			return
		}
	}
}

// exitAfter ends the process if it still runs when limit has passed since the end of ctx, because a start or a shutdown hangs.
func exitAfter(ctx context.Context, limit time.Duration, log *slog.Logger) {
	context.AfterFunc(ctx, func() {
		time.AfterFunc(limit, func() {
			log.Error("the shutdown took longer than --shutdown-timeout and was cut short; everything acknowledged is on disk")
			os.Exit(exitcode.Failure)
		})
	})
}

// feedWatchdog tells systemd again and again that the process is alive, if its unit has WatchdogSec=. alive returns if that is so.
func feedWatchdog(alive func()) {
	micros, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	if pid := os.Getenv("WATCHDOG_PID"); err != nil || micros <= 0 || pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return
	}
	for range time.Tick(time.Duration(micros) * time.Microsecond / 3) {
		alive()
		_ = notifyManager("WATCHDOG=1") // if the message is lost, systemd restarts the server
	}
}

// notifyManager passes a state on to systemd, if it started this process and wants to know (Type=notify). The protocol is
// one datagram to the socket named by NOTIFY_SOCKET; see sd_notify(3).
func notifyManager(state string) error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_, err = conn.Write([]byte(state))
	return err
}
