package cmdutil

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// ErrSilent carries an exit code without printing a message.
var ErrSilent = errors.New("no message")

// ErrInterrupted is returned by a command that a signal has stopped.
var ErrInterrupted = exitcode.With(exitcode.Interrupted, errors.New("interrupted"))

// rewordedError replaces the message of an error, and keeps its identity.
type rewordedError struct {
	text string
	error
}

// Reword replaces the message of err.
func Reword(err error, text string) error { return &rewordedError{text, err} }

func (e *rewordedError) Error() string { return e.text }

func (e *rewordedError) Unwrap() error { return e.error }

// Explain gives an error of the Go client a message for users and an exit code. "run" overrides the
// exit code.
func Explain(err error) error {
	if err == nil {
		return nil
	}
	return exitcode.With(exitCode(err), Reword(err, Message(err)))
}

// Lines returns the lines in which to print err. If it is the failure of several addresses, each
// gets its own line.
func Lines(err error) []string {
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	each := outageCauses(err)
	before, after, found := strings.Cut(text, strings.Join(each, "; "))
	if len(each) < 2 || !found {
		return []string{text}
	}

	lines := []string{before + "no server is available" + after}
	for _, cause := range each {
		lines = append(lines, "  "+cause)
	}
	return lines
}

func exitCode(err error) int {
	var problem *dd.Problem
	switch {
	case errors.Is(err, context.Canceled):
		return exitcode.Interrupted
	// A proxy's page that was retried until the time ran out is an outage, whatever its status.
	case errors.As(err, &problem) && (problem.Code != "" || errors.Is(problem, dd.ErrRefused)):
		return problemExitCode(problem)
	case errors.Is(err, dd.ErrUnavailable), errors.Is(err, dd.ErrUnknown), errors.Is(err, context.DeadlineExceeded):
		return exitcode.Unavailable
	case errors.Is(err, dd.ErrRefused): // rejected by the client before it was sent
		return exitcode.Usage
	}
	return exitcode.Failure
}

func problemExitCode(problem *dd.Problem) int {
	switch problem.Code {
	case "held", "cancelled", "deadlock":
		return exitcode.Held
	case "not_held", "not_claimant", "broken":
		return exitcode.NotHeld
	}
	switch problem.Status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable,
		http.StatusGatewayTimeout, http.StatusInsufficientStorage:
		return exitcode.Unavailable
	}
	return exitcode.Failure
}

// Message describes an error of the Go client without the text of its sentinel errors.
func Message(err error) string {
	var problem *dd.Problem
	switch {
	case errors.Is(err, context.Canceled):
		return "interrupted"
	case errors.Is(err, dd.ErrUnavailable), errors.Is(err, dd.ErrUnknown), errors.Is(err, context.DeadlineExceeded):
		return cmp.Or(strings.Join(outageCauses(err), "; "), "no response in time") + UnknownOutcomeNote(err)
	case errors.As(err, &problem):
		return problemText(problem)
	}

	text := TrimProgramName(err)
	if _, why, ok := strings.Cut(text, dd.ErrRefused.Error()+": "); ok {
		return why
	}
	// For a task, the rest of the message is specific enough.
	return strings.Replace(text, dd.ErrHeld.Error()+": the task", "the task", 1)
}

// UnknownOutcomeNote returns a clause to append to the message of err if a request may have taken
// effect although it failed.
func UnknownOutcomeNote(err error) string {
	if errors.Is(err, dd.ErrUnknown) {
		return "; the request may have taken effect"
	}
	return ""
}

// TrimProgramName returns the message of err without the prefix that the CLI adds to every error.
func TrimProgramName(err error) string { return strings.TrimPrefix(err.Error(), "doubledutch: ") }

// outageCauses is like causes, with advice. Only the user of a single address may have forgotten to
// start a server.
func outageCauses(err error) []string {
	const question = "is the server running?"
	all := causes(err)
	advice := "connection refused"
	if len(all) == 1 {
		advice = question + ` Start one with "doubledutch serve", or pass its address with --server`
	}
	for i := range all {
		all[i] = strings.Replace(all[i], question, advice, 1)
	}
	return all
}

// causes returns the distinct reasons why no server completed a request.
func causes(err error) (all []string) {
	for _, cause := range rootCauses(err) {
		var text string
		if problem, ok := cause.(*dd.Problem); ok {
			text = problemText(problem)
		} else {
			text = addFlagHints(cause.Error())
		}
		if !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return all
}

// rootCauses returns the errors at the leaves of the tree that err wraps, without the sentinels that
// only classify it. A server's rejection counts as a leaf.
func rootCauses(err error) (all []error) {
	// These assertions look at err alone, whereas errors.As would search the whole tree.
	if _, ok := err.(*dd.Problem); ok {
		return []error{err}
	}

	parts := []error{errors.Unwrap(err)}
	if many, ok := err.(interface{ Unwrap() []error }); ok {
		parts = many.Unwrap()
	}
	for _, part := range parts {
		switch part {
		case nil:
			return []error{err}
		case dd.ErrUnavailable, dd.ErrUnknown, dd.ErrLost, context.DeadlineExceeded:
			continue
		}
		all = append(all, rootCauses(part)...)
	}
	return all
}

// IsBareDeadline reports whether the caller's deadline ended a request before the request had
// learned anything about the servers.
func IsBareDeadline(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) && len(causes(err)) == 0
}

// handshakeError is implemented by the Go client's error for a server that did not respond.
type handshakeError interface{ FailedOnCertificate() bool }

// IsCertificateError reports whether err means that the TLS handshake with every server has failed
// on a certificate, which waiting does not fix.
func IsCertificateError(err error) bool {
	for _, cause := range rootCauses(err) {
		if e, ok := cause.(handshakeError); !ok || !e.FailedOnCertificate() {
			return false
		}
	}
	return errors.Is(err, dd.ErrUnavailable)
}

// untrustedServer starts the Go client's message about a certificate that failed verification.
const untrustedServer = "cannot verify the TLS certificate"

// hostMismatch matches the messages of x509.HostnameError, which trusting another CA does not fix.
var hostMismatch = regexp.MustCompile(`x509: (certificate is valid for|certificate is not valid for any names|cannot validate certificate for)`)

// addFlagHints adds the relevant flags to the advice in an error message of the Go client.
func addFlagHints(text string) string {
	if strings.HasPrefix(text, untrustedServer) && !strings.Contains(text, notPinned) {
		hint := " (see --ca-cert)"
		if hostMismatch.MatchString(text) {
			hint = `; use a host name that the certificate lists, or reissue it with "doubledutch cluster certs --host"`
		}
		text += hint
	}
	return strings.NewReplacer(
		"; use http", "; use --server http",
		"use that address", "use that address with --server",
	).Replace(text)
}

// problemText describes a server's rejection.
func problemText(problem *dd.Problem) string {
	text := cmp.Or(problem.Detail, problem.Title, problem.Code)
	switch {
	case limitReached(problem): // the holders are not the cause, and their release would not help
		if problem.ExpectedWait > 0 {
			text += " Expected wait: " + FormatSeconds(problem.ExpectedWait.Seconds()) + "."
		}
	case problem.BlockedBy != nil: // the server's text names the cause, which need not be a holder
	case problem.Holder != nil || problem.BlockedFor > 0:
		return heldText(problem)
	case len(problem.Cycle) > 0:
		return deadlockText(problem.Cycle)
	case problem.Code == "forbidden":
		return strings.TrimSuffix(text, ".") + "; \"doubledutch token show\" lists your permissions"
	case problem.Code == "":
		return addFlagHints(text)
	}
	return text
}

// limitReached reports whether problem rejects an acquire because of a rate limit or a limit of 0.
func limitReached(problem *dd.Problem) bool {
	var lock struct {
		Slots *int
		Per   float64
	}
	return problem.Code == "held" && json.Unmarshal(problem.Document, &lock) == nil &&
		(lock.Per > 0 || (lock.Slots != nil && *lock.Slots == 0))
}

// heldText explains why a lock is not available.
func heldText(problem *dd.Problem) string {
	text := fmt.Sprintf("the lock is blocked by a lock delay for another %s", FormatSeconds(problem.BlockedFor.Seconds()))
	if problem.Holder != nil {
		text = "the lock is held"
		if problem.Name != "" {
			text = fmt.Sprintf("%q is held", problem.Name)
		}
		if by := (&Caller{Owner: problem.Holder.Owner, Identity: problem.Holder.Identity}).Label(); by != "" {
			text += " by " + by
		}
		if problem.HolderCount > 1 {
			text += fmt.Sprintf(" and %d more", problem.HolderCount-1)
		}
		if problem.Holder.Metadata != "" {
			text += fmt.Sprintf(" (%s)", problem.Holder.Metadata)
		}
		text += "; the lease expires in " + FormatSeconds(problem.Holder.ExpiresIn.Seconds()) + " unless renewed"
	}

	if problem.QueueLength > 0 {
		text += fmt.Sprintf("; waiting: %d", problem.QueueLength)
	}
	if problem.ExpectedWait > 0 {
		text += "; expected wait: " + FormatSeconds(problem.ExpectedWait.Seconds())
	}
	return text
}

// deadlockText describes a deadlock cycle.
func deadlockText(cycle []dd.WaitStep) string {
	text := "the request would cause a deadlock"
	for _, step := range cycle {
		how := "held by"
		if step.Queued {
			how = "behind"
		}
		if step.Via != "" {
			how = "blocked on " + Cell(step.Via) + " by"
		}
		text += fmt.Sprintf("; %s waits for %s, %s %s", Cell(step.Owner), Cell(step.WaitsFor), how, Cell(step.HeldBy))
	}
	return text
}
