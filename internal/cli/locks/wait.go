package locks

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// Request is a wait for locks, which it reports to a person at a terminal.
type Request struct {
	Console   *cmdutil.Console
	Server    *cmdutil.Client
	Names     []string
	PoolCount int // how many of them are wanted; 0: all
	Shared    bool
	Timeout   time.Duration // 0: there is no wait; negative: it has no end
	Verbose   bool          // it reports also without a terminal

	position atomic.Pointer[dd.Place] // in the queue; nil: not known yet
}

// wait calls lock, which passes the options on to the client.
func (w *Request) wait(ctx context.Context, lock func(options ...dd.LockOption) (*dd.Lease, error)) (*dd.Lease, error) {
	if w.Timeout == 0 {
		lease, err := lock(dd.Wait(0))
		return lease, cmdutil.Explain(err)
	}
	if name := w.heldByOuterRun(ctx); name != "" {
		text := fmt.Sprintf("%q is held by the run that has started this command: it would wait for itself", name)
		return nil, exitcode.With(exitcode.Held, cmdutil.Reword(dd.ErrHeld, text))
	}
	options := []dd.LockOption{dd.OnPlace(func(p dd.Place) { w.position.Store(&p) })}
	if w.Timeout > 0 {
		options = append(options, dd.Wait(w.Timeout))
	}
	stop := ReportProgress(w.Console, w.Verbose, w.status)
	lease, err := lock(options...)
	return lease, stop(err)
}

// heldByOuterRun returns a lock that an outer run of this process holds, so that the wait could never end; "" if there is none. Readers can
// share a lock, a semaphore may have a free slot, and in a pool another lock may become free.
func (w *Request) heldByOuterRun(ctx context.Context) string {
	spare := 0
	if w.PoolCount > 0 {
		spare = len(w.Names) - w.PoolCount
	}
	for _, file := range OuterKeyFiles() {
		key, err := cmdutil.ReadLockKey(file, nil)
		if err != nil {
			continue // that run is over
		}
		for _, name := range w.Names {
			got, err := w.Server.Do(ctx, cmdutil.Request{Path: cmdutil.Name(name).Path("locks"), Key: key})
			var l lockResponse
			if err != nil || cmdutil.Decode(got, &l) != nil || l.Hold == nil || l.Slots > 1 ||
				w.Shared && len(l.Holders) > 0 && l.Holders[0].Mode == "shared" {
				continue
			}
			if spare--; spare < 0 {
				return name
			}
		}
	}
	return ""
}

// status looks at the locks that are wanted, and describes one that is not free.
func (w *Request) status(ctx context.Context) WaitStatus {
	var free WaitStatus
	for _, name := range w.Names {
		var l lockResponse
		if err := w.Server.Get(ctx, cmdutil.Name(name).Path("locks"), &l); err != nil {
			return unreachableStatus(err)
		}
		s := l.waitStatus(w.describe(name), w.position.Load())
		if l.HolderCount > 0 || l.BlockedFor > 0 {
			return s
		}
		free = s
	}
	return free
}

// waitStatus describes the lock to a client that waits for it.
func (l *lockResponse) waitStatus(what string, place *dd.Place) WaitStatus {
	text := "waiting for " + what
	expected := 0.0
	if l.Expected != nil {
		expected = *l.Expected
	}
	if place != nil {
		text += fmt.Sprintf(", place %d of %d", place.Position, l.QueueLength)
		expected = cmp.Or(place.ExpectedWait.Seconds(), expected)
	}
	about := text
	switch {
	case len(l.Holders) > 0:
		h := &l.Holders[0]
		who := cmdutil.OwnerName(h.Label())
		if l.HolderCount > 1 {
			who += fmt.Sprintf(" and %d more", l.HolderCount-1)
		}
		about += who + fmt.Sprint(h.Token)
		text += fmt.Sprintf(": held by %s for %s", who, cmdutil.FormatSeconds(h.HeldFor))
		if h.Metadata != "" {
			text += " (" + h.Metadata + ")"
		}
	case l.BlockedFor > 0:
		text += fmt.Sprintf(": blocked for another %s, since its last hold expired or was broken", cmdutil.FormatSeconds(l.BlockedFor))
		about += "blocked"
	}
	if expected >= 1 {
		text += "; may take about " + cmdutil.FormatSeconds(expected)
	}
	return WaitStatus{text: text, fingerprint: about}
}
