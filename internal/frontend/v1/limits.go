package v1

import (
	"net/http"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// A limit says how many slots a lock has, whatever its users say.

var limitFields = []field[command.PutLimit]{
	bind("slots", readSlots, func(p *command.PutLimit) *uint32 { return &p.Slots }),
	bind("per", readPer, func(p *command.PutLimit) *int64 { return &p.Per }),
}

var errNoLimit = apierr.New(httpserver.CodeNotFound, "This lock has no limit.")

// putLimit answers PUT /v1/limits/{name}.
func (s *Frontend) putLimit(c *call) error {
	p := &command.PutLimit{}
	if err := httpserver.ReadBody(c, p, limitFields); err != nil {
		return err
	}
	if p.GetSlots() == 0 {
		return apierr.InvalidField("slots", "The member slots is missing.")
	}
	p.Name = c.Params[0]
	if err := s.checkCommand(c, p.GetName(), func(set *command.Settings) error { return locktable.CheckLimit(set, p) }); err != nil {
		return err
	}
	out, err := s.svc.Do(c, command.FromPutLimit(p))
	switch {
	case err != nil:
		return err
	case out.Code == locktable.ModeMismatch:
		return apierr.New(apierr.CodeModeMismatch, "The lock is in use without slots, or these come back in another way. It can have this limit as soon as nobody holds it or waits for it.")
	case out.Code != locktable.Done:
		return apierr.FromOutcome(&out)
	}
	return s.respondLimit(c)
}

// showLimit answers GET /v1/limits/{name}.
func (s *Frontend) showLimit(c *call) error {
	if err := readQuery(c, nil); err != nil {
		return err
	}
	if err := s.svc.CheckName(c, c.Params[0]); err != nil {
		return err
	}
	return s.respondLimit(c)
}

func (s *Frontend) respondLimit(c *call) error {
	var l locktable.LockInfo
	err := s.svc.ReadLock(c, c.Params[0], func(t *locktable.Table, _ locktable.Time) { l, _ = t.Lock(c.Params[0], 0) })
	if err == nil && !l.Limited {
		err = errNoLimit
	}
	if err != nil {
		return err
	}
	c.Buf = appendLimit(c.Buf[:0], &l)
	return c.JSON(http.StatusOK)
}

// removeLimit answers DELETE /v1/limits/{name}.
func (s *Frontend) removeLimit(c *call) error {
	if err := readQuery(c, nil); err != nil {
		return err
	}
	if err := s.svc.CheckName(c, c.Params[0]); err != nil {
		return err
	}
	out, err := s.svc.Do(c, command.FromRemoveLimit(&command.RemoveLimit{Name: c.Params[0]}))
	switch {
	case err != nil:
		return err
	case out.Code == locktable.NotHeld:
		return errNoLimit
	case out.Code != locktable.Done:
		return apierr.FromOutcome(&out)
	}
	return respond(c, `{"removed":true}`)
}

// listLimits answers GET /v1/limits.
func (s *Frontend) listLimits(c *call) error {
	q, err := readListQuery(c)
	if err != nil {
		return err
	}
	if q.searches() || q.stale {
		return apierr.New(apierr.CodeInvalidRequest, "Limits can be listed by prefix, limit and cursor.")
	}
	return respondPage(s, c, "limits", &q, (*locktable.Table).Limits, func(l *locktable.LockInfo) string { return l.Name },
		func(b []byte, l *locktable.LockInfo, _ *wallClock) []byte { return appendLimit(b, l) })
}

func appendLimit(b []byte, l *locktable.LockInfo) []byte {
	b = appendString(b, `{"name":`, l.Name)
	b = appendSlots(b, l.Slots, l.Per)
	b = appendNumber(b, `,"taken":`, l.Taken)
	return append(appendNumber(b, `,"queue_length":`, l.NumWaiters), '}')
}
