package run

import (
	"context"
	"errors"
	"net/http"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// A stopping lease gives the command a grace period, because it still keeps other clients out. An
// operator who will not wait can end it with --now, and the next holder then starts. The client has
// stopped renewing that lease, and would never notice. So run keeps sending renewals, whose rejection
// says whether the lease is still stopping.

// stopCheckInterval is the time between those renewals.
const stopCheckInterval = 250 * time.Millisecond

// renewals returns a request for each lease that the command must not outlive.
func (j *job) renewals() []dd.Request {
	renewal := func(collection, name, key string) dd.Request {
		path := cmdutil.Name(name).Path(collection) + "/renew"
		return dd.Request{Method: http.MethodPost, Path: path, Body: map[string]string{"key": key}}
	}

	var all []dd.Request
	if j.lock != nil {
		all = append(all, renewal("locks", j.lock.Name(), j.lock.Key()))
	}
	if j.claim != nil {
		all = append(all, renewal("tasks", j.claim.Name(), j.claim.Key()))
	}
	return all
}

// watchStop waits until the group is stopping, and then ends that state as soon as one of its leases is
// gone. A renewal without a response changes nothing, since the deadline still applies.
func (l *leaseGroup) watchStop(ctx context.Context, server *cmdutil.Client, renewals []dd.Request) {
	select {
	case <-l.lost:
	case <-ctx.Done():
		return
	}

	for l.IsStopping() {
		select {
		case <-time.After(stopCheckInterval):
		case <-ctx.Done():
			return
		}

		for _, renewal := range renewals {
			_, err := server.Call(ctx, renewal)
			if problem, ok := errors.AsType[*dd.Problem](err); ok && problem.Is(dd.ErrLost) && !problem.Stopping {
				l.isGone.Store(true)
			}
		}
	}
}
