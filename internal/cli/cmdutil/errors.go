package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// ErrInterrupted is the end of a verb that a signal has ended.
var ErrInterrupted = exitcode.With(exitcode.Interrupted, errors.New("interrupted"))

// rewordedError is an error in words for people.
type rewordedError struct {
	text string
	error
}

// Reword replaces the message of err.
func Reword(err error, text string) error { return &rewordedError{text, err} }

func (w *rewordedError) Error() string { return w.text }

func (w *rewordedError) Unwrap() error { return w.error }

// Explain words an error of the client for a person, and gives it the exit code of all verbs but run.
func Explain(err error) error {
	if err == nil {
		return nil
	}
	return exitcode.With(exitCode(err), Reword(err, Message(err)))
}

// exitCode is the exit code of a command for an error of the client.
func exitCode(err error) int {
	var p *dd.Problem
	switch {
	case errors.Is(err, context.Canceled):
		return exitcode.Interrupted
	case errors.As(err, &p):
		return problemExitCode(p)
	case errors.Is(err, dd.ErrUnavailable), errors.Is(err, dd.ErrUnknown), errors.Is(err, context.DeadlineExceeded):
		return exitcode.Unavailable
	case errors.Is(err, dd.ErrRefused): // by the client itself
		return exitcode.Usage
	}
	return exitcode.Failure
}

func problemExitCode(p *dd.Problem) int {
	switch p.Code {
	case "held", "cancelled", "deadlock":
		return exitcode.Held
	case "not_held", "not_claimant", "broken":
		return exitcode.NotHeld
	}
	switch p.Status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout, http.StatusInsufficientStorage:
		return exitcode.Unavailable
	}
	return exitcode.Failure
}

// Message returns the text of an error of the client for people, without the names of errors in Go.
func Message(err error) string {
	var p *dd.Problem
	switch {
	case errors.Is(err, context.Canceled):
		return "interrupted"
	case errors.Is(err, dd.ErrUnavailable), errors.Is(err, dd.ErrUnknown), errors.Is(err, context.DeadlineExceeded):
		return cmp.Or(strings.Join(causes(err), "; "), "no response in time") + UnknownOutcomeNote(err)
	case errors.As(err, &p):
		return problemText(p)
	}
	text := TrimProgramName(err)
	if _, why, is := strings.Cut(text, dd.ErrRefused.Error()+": "); is {
		return why
	}
	return strings.Replace(text, dd.ErrHeld.Error()+": the task", "the task", 1) // the rest says what is held
}

// UnknownOutcomeNote returns a clause to append to the message of err if a request may have taken
// effect although it failed.
func UnknownOutcomeNote(err error) string {
	if errors.Is(err, dd.ErrUnknown) {
		return "; the request may have taken effect"
	}
	return ""
}

// TrimProgramName is the text of an error without "doubledutch: ", which this program prints before every message.
func TrimProgramName(err error) string { return strings.TrimPrefix(err.Error(), "doubledutch: ") }

// causes says why no server could do it. It names each reason once.
func causes(err error) (all []string) {
	if p, is := err.(*dd.Problem); is { //nolint:errorlint // this walks the tree itself
		return []string{problemText(p)}
	}
	parts := []error{errors.Unwrap(err)}
	if many, is := err.(interface{ Unwrap() []error }); is { //nolint:errorlint // the same
		parts = many.Unwrap()
	}
	for _, part := range parts {
		switch part {
		case nil:
			return []string{addFlagHints(err.Error())}
		case dd.ErrUnavailable, dd.ErrUnknown, dd.ErrLost, context.DeadlineExceeded:
			continue
		}
		for _, text := range causes(part) {
			if !slices.Contains(all, text) {
				all = append(all, text)
			}
		}
	}
	return all
}

// addFlagHints adds the names of flags to the advice of the client.
func addFlagHints(text string) string {
	if strings.HasPrefix(text, "cannot verify the TLS certificate") {
		text += " (see --ca-cert)"
	}
	return strings.NewReplacer(
		"is the server running?", `is the server running? Start one with "doubledutch serve", or say where it is with --server`,
		"; use http", "; use --server http",
		"use that address", "use that address with --server",
	).Replace(text)
}

// problemText is a refusal of a server in words for people.
func problemText(p *dd.Problem) string {
	said := cmp.Or(p.Detail, p.Title, p.Code)
	switch {
	case p.Holder != nil || p.BlockedFor > 0:
		return heldText(p)
	case len(p.Cycle) > 0:
		return deadlockText(p.Cycle)
	case p.Code == "forbidden":
		return strings.TrimSuffix(said, ".") + "; \"doubledutch token show\" says what it allows"
	case p.Code == "":
		return addFlagHints(said)
	}
	return said
}

// heldText says who has the lock.
func heldText(p *dd.Problem) string {
	who := fmt.Sprintf("the lock is blocked for another %s, since its last hold expired or was broken", FormatSeconds(p.BlockedFor.Seconds()))
	if p.Holder != nil {
		who = "the lock is held"
		if p.Name != "" {
			who = fmt.Sprintf("%q is held", p.Name)
		}
		if by := (&Caller{Owner: p.Holder.Owner, Identity: p.Holder.Identity}).Label(); by != "" {
			who += " by " + by
		}
		if p.HolderCount > 1 {
			who += fmt.Sprintf(" and %d more", p.HolderCount-1)
		}
		if p.Holder.Metadata != "" {
			who += fmt.Sprintf(" (%s)", p.Holder.Metadata)
		}
		who += "; the hold expires in " + FormatSeconds(p.Holder.ExpiresIn.Seconds()) + " unless renewed"
	}
	if p.QueueLength > 0 {
		who += fmt.Sprintf("; waiting: %d", p.QueueLength)
	}
	if p.ExpectedWait > 0 {
		who += "; a new client may have to wait about " + FormatSeconds(p.ExpectedWait.Seconds())
	}
	return who
}

// deadlockText is the cycle of a deadlock for a person.
func deadlockText(cycle []dd.WaitStep) string {
	text := "this would be a deadlock"
	for _, w := range cycle {
		how := "held by"
		if w.Queued {
			how = "behind"
		}
		text += fmt.Sprintf("; %s waits for %s, %s %s", Cell(w.Owner), Cell(w.WaitsFor), how, Cell(w.HeldBy))
	}
	return text
}
