package v1

import (
	"net/http"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// setCalendar handles POST /v1/cluster/calendar.
func (s *Frontend) setCalendar(call *call) error {
	err := s.svc.RunAudited(call, acl.Admin, &service.AuditEvent{Action: service.ActionSetCalendar}, func() error {
		outcome, err := s.backend.SetCalendar(call.Context(), true)
		switch {
		case err != nil:
			return service.BackendError(call.Context(), err)
		case outcome.Code != locktable.Done:
			return apierr.FromOutcome(&outcome)
		}
		return nil
	})
	if err != nil {
		return err
	}

	at, _, _, err := s.readCalendar(call)
	if err != nil {
		return err
	}
	call.Buf = append(appendTime(call.Buf[:0], `{"calendar":`, at), '}')
	return call.JSON(http.StatusOK)
}
