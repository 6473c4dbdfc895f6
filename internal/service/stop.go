package service

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Ended is the result of EndSessions.
type Ended struct {
	// Count is the number of shared and private sessions that have ended or are stopping.
	Count int
	// ExpiresIn is the time until the last stopping lease expires, or 0 if none remains.
	ExpiresIn time.Duration
}

// EndSessions cancels the waiters of an access token, and stops its leases, task claims and shared
// sessions. With now, it ends them at once. The audit log gets one line for all batches.
func (s *Service) EndSessions(client Client, accessToken string, now bool) (ended Ended, err error) {
	event := &AuditEvent{Action: ActionEndSessions, Name: accessToken}
	err = s.RunAudited(client, acl.Admin, event, func() (err error) {
		ended, err = s.endSessionsInBatches(client, accessToken, now)
		event.Holds = ended.Count
		if ended.ExpiresIn > 0 {
			event.Detail = detailStopping
		}
		return err
	})
	return ended, err
}

func (s *Service) endSessionsInBatches(client Client, accessToken string, now bool) (Ended, error) {
	var ended Ended
	var deadline locktable.Time
	for cursor := ""; ; {
		batch := &command.EndSessions{AccessToken: accessToken, After: cursor, Now: now}
		outcome, err := s.DoAudited(client, nil, command.FromEndSessions(batch))
		if err == nil && outcome.Code != locktable.Ended {
			err = apierr.FromOutcome(&outcome)
		}

		switch {
		case err != nil && cursor != "": // err may say that nothing was changed
			return ended, &apierr.Error{
				Code:   apierr.CodeUnknown,
				Cause:  err,
				Detail: "The request was interrupted, and may have ended only some of the sessions. It is safe to retry it.",
			}
		case err != nil:
			return ended, err
		}

		ended.Count += outcome.Released
		deadline = max(deadline, outcome.Deadline)
		ended.ExpiresIn = max(0, deadline.Sub(outcome.Now))
		if cursor = outcome.Cursor(); cursor == "" {
			return ended, nil
		}
	}
}
