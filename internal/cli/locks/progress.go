package locks

import (
	"context"
	"errors"
	"fmt"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// WaitStatus describes what a command is waiting for.
type WaitStatus struct {
	Text    string
	details []string // further lines
	// Fingerprint changes only when there is news, unlike Text, which contains elapsed times.
	Fingerprint string
	// unreachable means that no server responds. That is reported even without a terminal.
	unreachable bool
}

const (
	// firstReportDelay leaves time for the client to learn its queue position, which takes a
	// second.
	firstReportDelay = 1500 * time.Millisecond
	// The poll interval doubles from the minimum to the maximum.
	minPollInterval, maxPollInterval = 2 * time.Second, 30 * time.Second
	// pollTimeout bounds one poll.
	pollTimeout = 5 * time.Second
	// repeatInterval is how often --verbose repeats an unchanged status, because CI systems cancel
	// a job that prints nothing.
	repeatInterval = time.Minute
)

// ReportProgress polls for the status of a wait until stop is called, and prints it whenever it
// changes. It prints only to a terminal, unless verbose is set, which also repeats the status. An
// unreachable server is always reported once. stop takes the error that ended the wait, and returns
// it ready for printing.
func ReportProgress(
	console *cmdutil.Console,
	verbose bool,
	poll func(ctx context.Context) WaitStatus,
) (stop func(error) error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	start := time.Now()
	visible := verbose || cmdutil.IsTerminal(console.Err)
	reportedUnreachable := false

	go func() {
		defer close(done)
		lastFingerprint := ""
		printedAt := start
		for wait := firstReportDelay; cmdutil.Sleep(ctx, wait) == nil; wait = nextInterval(wait) {
			status := pollOnce(ctx, poll)
			due := status.Fingerprint != lastFingerprint || (verbose && time.Since(printedAt) >= repeatInterval)
			wanted := visible || (status.unreachable && !reportedUnreachable)
			if ctx.Err() != nil || status.Text == "" || !due || !wanted {
				continue
			}

			lastFingerprint = status.Fingerprint
			printedAt = time.Now()
			reportedUnreachable = reportedUnreachable || status.unreachable
			console.PrintMessage(append([]string{status.Text}, status.details...))
		}
	}()

	return func(err error) error {
		cancel()
		<-done

		if reportedUnreachable && (errors.Is(err, dd.ErrUnavailable) || errors.Is(err, dd.ErrUnknown)) {
			text := fmt.Sprintf("gave up after %s: %s",
				cmdutil.FormatSeconds(time.Since(start).Seconds()), reasonForGivingUp(err))
			return exitcode.With(exitcode.Unavailable, cmdutil.Reword(err, text))
		}
		return cmdutil.Explain(err)
	}
}

// nextInterval returns the pause between polls that follows a pause of wait.
func nextInterval(wait time.Duration) time.Duration {
	return min(max(2*wait, minPollInterval), maxPollInterval)
}

// reasonForGivingUp describes the error of a request that was retried in vain. It gives the response
// if there was one, such as an exhausted quota. Network errors have already been printed in full.
func reasonForGivingUp(err error) string {
	if _, responded := errors.AsType[*dd.Problem](err); responded {
		return cmdutil.Message(err)
	}
	return "no server could be reached" + cmdutil.UnknownOutcomeNote(err)
}

func pollOnce(ctx context.Context, poll func(ctx context.Context) WaitStatus) WaitStatus {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	return poll(ctx)
}

// UnreachableStatus reports an unreachable server. Other errors are not reported here, because they
// also end the wait.
func UnreachableStatus(err error) WaitStatus {
	if exitcode.Of(err) != exitcode.Unavailable {
		return WaitStatus{}
	}
	lines := cmdutil.Lines(err)
	return WaitStatus{
		Text:        lines[0] + " (still trying)",
		details:     lines[1:],
		Fingerprint: "unreachable",
		unreachable: true,
	}
}
