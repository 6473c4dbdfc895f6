package service

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// CanStop reports whether the cluster version lets a Break or a ForgetTask stop a lease. If not, they
// can only end it at once. It does not block.
func (s *Service) CanStop() bool { return s.backend.Level() >= command.VersionStopping }

// Ended is the result of EndSessions.
type Ended struct {
	// Count is the number of shared and private sessions that have ended or are stopping.
	Count int
	// ExpiresIn is the time until the last stopping lease expires, or 0 if none remains.
	ExpiresIn time.Duration
}

// EndSessions cancels the waiters of an access token, and stops its leases, task claims and shared
// sessions. With now, it ends them at once.
//
// Unless CanStop, it ends only the shared sessions, always at once, and now fails with
// apierr.CodeNotYetSupported. If the cluster version rises meanwhile, the lock table starts again
// under the new rules.
func (s *Service) EndSessions(client Client, accessToken string, now bool) (Ended, error) {
	var ended Ended
	var deadline locktable.Time
	for cursor := ""; ; {
		batch := &command.EndSessions{AccessToken: accessToken, After: cursor, Now: now}
		outcome, err := s.Do(client, command.FromEndSessions(batch))
		switch {
		case err != nil:
			return Ended{}, err
		case outcome.Code != locktable.Ended:
			return Ended{}, apierr.FromOutcome(&outcome)
		}

		ended.Count += outcome.Released
		deadline = max(deadline, outcome.Deadline)
		if cursor = outcome.Cursor(); cursor == "" {
			ended.ExpiresIn = max(0, deadline.Sub(outcome.Now))
			return ended, nil
		}
	}
}
