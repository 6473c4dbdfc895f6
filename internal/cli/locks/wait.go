package locks

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// Request is one acquire. While it waits, it reports its progress to a terminal.
type Request struct {
	Options *Options
	Console *cmdutil.Console
	Server  *cmdutil.Client
	Timeout time.Duration // zero: do not wait; negative: wait without limit
	Verbose bool          // report progress even without a terminal

	position atomic.Pointer[dd.Place] // nil until the server has reported it
	// outerReadFailed means that the last check of the enclosing runs was incomplete.
	outerReadFailed bool
}

// Acquire acquires the requested locks, all or none. The options in more are passed to the client.
func (r *Request) Acquire(ctx context.Context, more ...dd.LockOption) (*dd.Lease, error) {
	options := append(r.Options.clientOptions(), more...)
	if r.Timeout >= 0 {
		options = append(options, dd.Wait(r.Timeout))
	}
	if r.Timeout == 0 {
		lease, err := r.send(ctx, options)
		return lease, cmdutil.Explain(err)
	}

	stop := ReportProgress(r.Console, r.Verbose, r.status)
	if keys := outerKeys(); keys != nil {
		lease, err := r.sendNested(ctx, keys, options)
		return lease, stop(err)
	}
	lease, err := r.send(ctx, append(options, dd.OnPlace(func(p dd.Place) { r.position.Store(&p) })))
	return lease, stop(err)
}

func (r *Request) send(ctx context.Context, options []dd.LockOption) (*dd.Lease, error) {
	switch names := r.Options.names; {
	case r.Options.IsPool():
		return r.Server.LockAny(ctx, names, options...)
	case len(names) > 1:
		return r.Server.LockAll(ctx, names, options...)
	default:
		return r.Server.Lock(ctx, names[0], options...)
	}
}

// status describes the first requested lock that is not available.
func (r *Request) status(ctx context.Context) WaitStatus {
	var status WaitStatus
	for _, name := range r.Options.names {
		lock, err := getLock(ctx, r.Server, name, "")
		if err != nil {
			return UnreachableStatus(err)
		}

		subject := fmt.Sprintf("%q", name)
		if r.Options.IsPool() {
			subject = fmt.Sprintf("%d of %d locks, such as %q", r.Options.needed(), len(r.Options.names), name)
		}
		position := r.position.Load()
		if position != nil && (len(r.Options.names) == 1 || position.BlockedBy == nil) {
			lock.BlockedBy = position.BlockedBy // the lock's own blocker may be queued behind this request
		}

		status = lock.waitStatus(subject, position)
		if lock.BlockedBy != nil || !lock.available(uint64(max(1, r.Options.Take.get(name)))) {
			break
		}
	}
	return status
}

// available reports whether the lock has room for a request of the given weight.
func (l *lockResponse) available(weight uint64) bool {
	if l.hasPermits() {
		return l.taken()+weight <= uint64(l.Slots)
	}
	return l.HolderCount == 0 && l.BlockedFor == 0
}

// waitStatus describes the lock to a client that is waiting for it. position may be nil.
func (l *lockResponse) waitStatus(subject string, position *dd.Place) WaitStatus {
	text := "waiting for " + subject
	expected := 0.0
	if l.Expected != nil {
		expected = *l.Expected
	}
	if position != nil {
		text += fmt.Sprintf(", position %d of %d", position.Position, l.QueueLength)
		expected = cmp.Or(position.ExpectedWait.Seconds(), expected)
	}

	fingerprint := text
	switch {
	case l.paused():
		text += ": paused by an operator (limit 0)"
		fingerprint = text
	case l.HeldUp:
		text += ": " + heldUpText
		fingerprint = text
	case l.BlockedBy != nil:
		text += ": blocked by " + blockerText(l.BlockedBy)
		fingerprint = text
	case l.Per > 0:
		text += ": rate limit reached, " + l.usage()
		fingerprint += "rate"
	case len(l.Holders) > 0:
		h := &l.Holders[0]
		who := cmdutil.OwnerName(h.Label())
		if l.HolderCount > 1 {
			who += fmt.Sprintf(" and %d more", l.HolderCount-1)
		}
		fingerprint += who + fmt.Sprint(h.Token)
		text += fmt.Sprintf(": held by %s for %s", who, cmdutil.FormatSeconds(h.HeldFor))
		if h.Metadata != "" {
			text += " (" + h.Metadata + ")"
		}
	case l.BlockedFor > 0:
		text += ": blocked by a lock delay for another " + cmdutil.FormatSeconds(l.BlockedFor)
		fingerprint += "blocked"
	}

	if expected >= 1 {
		text += "; expected wait " + cmdutil.FormatSeconds(expected)
	}
	return WaitStatus{Text: text, Fingerprint: fingerprint}
}

// JoinNames returns the names of the lease's locks, separated by commas.
func JoinNames(lease *dd.Lease) string { return strings.Join(lease.Names(), ",") }
