package run

import (
	"errors"
	"fmt"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/supervise"
)

// runCommand runs the command, and returns when all its processes have ended.
func (r *job) runCommand(signals *supervise.Signals) error {
	lease := newLeaseGroup(r.leases())
	defer lease.stop()
	if r.lock != nil {
		go r.printReleaseRequests(r.lock.Asked(), lease.end)
	}
	out, err := supervise.Run(&supervise.Options{
		Argv: r.console.Command, Env: r.environment(), Lease: lease,
		Grace: r.cmd.grace(), Reserve: r.cmd.reserve(), Poll: min(r.cmd.TTL.Value()/50, time.Second),
		Files: r.files(), OnLost: supervise.OnLost(r.cmd.OnLost), Leftover: supervise.Leftover(r.cmd.Leftover), Say: r.print,
	}, signals)
	r.commandStarted = out.Begun
	r.reportUsage(out.Collected)
	if err != nil {
		return exitcode.With(exitcode.RunFailed, err)
	}
	if why := lease.lossCause(); why != nil {
		r.print(cmdutil.TrimProgramName(why))
	}
	if out.Lost {
		return exitcode.With(exitcode.RunLost, errors.New("the lock could not be kept, so the command was ended"))
	}
	r.verbose(fmt.Sprintf("the command ended with %d", out.Code))
	if out.Code == 0 {
		return nil
	}
	return exitcode.With(out.Code, cmdutil.ErrSilent)
}

// printReleaseRequests prints the requests of other clients for the lock, until end.
func (r *job) printReleaseRequests(asked <-chan dd.Ask, end <-chan struct{}) {
	for {
		select {
		case a := <-asked:
			r.print(fmt.Sprintf("%s asks for the lock within %s: %s", cmdutil.OwnerName(a.Owner), cmdutil.FormatSeconds(a.DueIn.Seconds()), a.Reason))
		case <-end:
			return
		}
	}
}

// leases are the lock and the claim, which the command must not outlive.
func (r *job) leases() []renewable {
	var all []renewable
	if r.lock != nil {
		all = append(all, r.lock)
	}
	if r.claim != nil {
		all = append(all, r.claim)
	}
	return all
}

// renewable is a lease of the client.
type renewable interface {
	Remaining() time.Duration
	Lost() <-chan struct{}
	Err() error
}

// leaseGroup is all leases of the command together. It ends with the first of them.
type leaseGroup struct {
	all  []renewable
	lost chan struct{}
	end  chan struct{}
}

func newLeaseGroup(all []renewable) *leaseGroup {
	l := &leaseGroup{all: all, lost: make(chan struct{}), end: make(chan struct{})}
	one := make(chan struct{}, len(all))
	for _, part := range all {
		go func() {
			select {
			case <-part.Lost():
				one <- struct{}{}
			case <-l.end:
			}
		}()
	}
	go func() {
		select {
		case <-one:
			close(l.lost)
		case <-l.end:
		}
	}()
	return l
}

// Remaining is part of supervise.Lease.
func (l *leaseGroup) Remaining() time.Duration {
	least := l.all[0].Remaining()
	for _, part := range l.all[1:] {
		least = min(least, part.Remaining())
	}
	return least
}

// Lost is part of supervise.Lease.
func (l *leaseGroup) Lost() <-chan struct{} { return l.lost }

// lossCause says why a lease was lost; nil if none was.
func (l *leaseGroup) lossCause() error {
	for _, part := range l.all {
		if err := part.Err(); err != nil && errors.Is(err, dd.ErrLost) {
			return err
		}
	}
	return nil
}

func (l *leaseGroup) stop() { close(l.end) }
