package locks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// WaitStatus is a report on a wait.
type WaitStatus struct {
	text string
	// about changes when there is news; text also has times, which always change.
	fingerprint string
	// trouble: no server answers. This is reported even without a terminal.
	unreachable bool
}

const (
	// lookAfter is how long a wait lasts before the first report. The client knows its place after a second.
	firstReportDelay = 1500 * time.Millisecond
	// lookPause is between two looks; it grows with the wait.
	minPollInterval, maxPollInterval = 2 * time.Second, 30 * time.Second
	// lookFor is how long a look may take.
	pollTimeout = 5 * time.Second
)

// ReportProgress reports to a person at a terminal what the program waits for: first after a moment, then whenever there is news, until stop is
// called. With always, it does so even without a terminal. Trouble is reported once in any case. stop takes the error that ended the wait,
// and returns it in words for people.
func ReportProgress(c *cmdutil.Console, always bool, look func(ctx context.Context) WaitStatus) (stop func(error) error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	began, seen, troubled := time.Now(), always || cmdutil.IsTerminal(c.Err), false
	go func() {
		defer close(done)
		last := ""
		for wait := firstReportDelay; cmdutil.Sleep(ctx, wait) == nil; wait = min(max(2*wait, minPollInterval), maxPollInterval) {
			now := pollOnce(ctx, look)
			if ctx.Err() != nil || now.text == "" || now.fingerprint == last || !seen && (!now.unreachable || troubled) {
				continue
			}
			last, troubled = now.fingerprint, troubled || now.unreachable
			_, _ = fmt.Fprintf(c.Err, "doubledutch: %s\n", cmdutil.Printable(now.text))
		}
	}()
	return func(err error) error {
		cancel()
		<-done
		if troubled && (errors.Is(err, dd.ErrUnavailable) || errors.Is(err, dd.ErrUnknown)) {
			text := fmt.Sprintf("gave up after %s: no server could be reached", cmdutil.FormatSeconds(time.Since(began).Seconds()))
			return exitcode.With(exitcode.Unavailable, cmdutil.Reword(err, text+cmdutil.UnknownOutcomeNote(err)))
		}
		return cmdutil.Explain(err)
	}
}

func pollOnce(ctx context.Context, look func(ctx context.Context) WaitStatus) WaitStatus {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	return look(ctx)
}

// unreachableStatus is for a server that does not answer. Any other error is left out, because it also ends the wait.
func unreachableStatus(err error) WaitStatus {
	if exitcode.Of(err) != exitcode.Unavailable {
		return WaitStatus{}
	}
	return WaitStatus{text: err.Error() + " (still trying)", fingerprint: "trouble", unreachable: true}
}

// TaskStatus reports on a task that another client does.
func TaskStatus(ctx context.Context, server *cmdutil.Client, name cmdutil.Name) WaitStatus {
	var a taskResponse
	if err := server.Get(ctx, name.Path("tasks"), &a); err != nil {
		return unreachableStatus(err)
	}
	if a.Status != "running" && a.Status != "open" {
		return WaitStatus{}
	}
	return WaitStatus{
		text:        fmt.Sprintf("waiting for the task %q: %s", name, strings.TrimPrefix(a.summary(), "the task is ")),
		fingerprint: fmt.Sprint(a.Status, a.Token, a.Progress),
	}
}
