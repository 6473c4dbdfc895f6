package v1

import (
	"net/http"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// setCalendar handles POST /v1/cluster/calendar.
func (s *Frontend) setCalendar(c *call) error {
	err := s.svc.RunAudited(c, acl.Admin, &service.AuditEvent{Action: service.ActionSetCalendar}, func() error {
		out, err := s.backend.SetCalendar(c.Context(), true)
		switch {
		case err != nil:
			return service.BackendError(c.Context(), err)
		case out.Code != locktable.Done:
			return apierr.FromOutcome(&out)
		}
		return nil
	})
	if err != nil {
		return err
	}
	at, _, _, err := s.readCalendar(c)
	if err != nil {
		return err
	}
	c.Buf = append(appendTime(c.Buf[:0], `{"calendar":`, at), '}')
	return c.JSON(http.StatusOK)
}
