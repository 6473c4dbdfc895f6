package v1

import (
	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// markSeen tells the lock table that a read is about to show a client the lease of its lock key. That
// matters in two cases: a task claim then counts as an attempt, and during a rolling upgrade from
// cluster version 7, an old node can then no longer revoke the lease.
func (s *Frontend) markSeen(call *call, key string, info *locktable.KeyInfo) error {
	level := s.svc.Level()
	matters := level >= command.VersionConfirmOnly && (info.Task || level < command.VersionFinalGrants)
	if !info.Held || info.RequestID == 0 || !matters {
		return nil
	}

	outcome, err := s.svc.DoOnKey(call, info, command.FromRenew(&command.Renew{Key: key, ConfirmOnly: true}))
	if err == nil && outcome.Token != info.Token {
		return apierr.New(apierr.CodeUnavailable, "The lease ended while it was being read. Retry the request.")
	}
	return err
}
