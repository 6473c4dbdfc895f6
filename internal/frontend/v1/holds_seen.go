package v1

import (
	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// markSeen tells the lock table that a read is about to show a client the task claim of its lock key.
// The claim then counts as an attempt.
func (s *Frontend) markSeen(call *call, key string, info *locktable.KeyInfo) error {
	if !info.Held || !info.Task || info.RequestID == 0 {
		return nil
	}

	outcome, err := s.svc.DoOnKey(call, info, command.FromRenew(&command.Renew{Key: key, ConfirmOnly: true}))
	if err == nil && outcome.Token != info.Token {
		return apierr.New(apierr.CodeUnavailable, "The lease ended while it was being read. Retry the request.")
	}
	return err
}
