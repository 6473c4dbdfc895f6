package service

import (
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// WaiterLimit is the number of requests waiting at this node from which it rejects new waiters. Such
// a request takes far more memory than its queue position, and one HTTP/2 connection can carry 128.
//
// The limit is not replicated, and is checked before a command is proposed, so concurrent requests
// can exceed it. So can the long polls of existing waiters, which must not lose their positions.
type WaiterLimit struct {
	Requests int    // 0 means unlimited
	Rejected func() // called for each rejected request
}

// SetWaiterLimit sets the limit on waiting requests. It must be called before the first request.
func (s *Service) SetWaiterLimit(limit WaiterLimit) { s.waiterLimit = limit }

// checkWaiterLimit rejects cmd at the limit if it would be a new waiter.
// An acquire of a free lock passes, because the others may be waiting for its caller.
func (s *Service) checkWaiterLimit(client Client, cmd Queued) error {
	limit := s.waiterLimit
	if cmd.GetWait() == 0 || limit.Requests == 0 || s.waiting.Load() < int64(limit.Requests) {
		return nil
	}

	isNewWaiter := false
	check := func(table *locktable.Table) { isNewWaiter = !hasKey(table, cmd) && mustWait(table, cmd) }
	s.backend.ReadStale(func(table *locktable.Table, _ uint64, _ time.Duration) { check(table) })
	if !isNewWaiter {
		return nil
	}

	// This node may not have applied a release yet, or the queue position that the key has got elsewhere.
	err := s.Read(client, func(table *locktable.Table, _ locktable.Time) { check(table) })
	if err != nil || !isNewWaiter {
		return err
	}

	limit.Rejected()
	return apierr.New(apierr.CodeTooManyWaiters, fmt.Sprintf(
		"This request would have to wait, and the server has reached its --max-waiters of %d. Retry later, or raise that limit.",
		limit.Requests))
}

func mustWait(table *locktable.Table, cmd Queued) bool {
	claim, isClaim := cmd.(*command.ClaimTask)
	if !isClaim {
		return table.MustWait(cmd.(*command.Acquire))
	}

	info, _ := table.Task(claim.GetName())
	return info.Status == task.Running || info.Waiters > 0
}
