// Package classic is the interface of the original's later releases: GET /getlock, DELETE /releaselock and GET /status, with everything in the
// query. Answers are JSON with the members in a fixed order.
package classic

import (
	"net/http"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

type handler struct {
	svc    *service.Service
	server string // what every answer begins with
}

// Frontend returns the interface. Its answers say that they come from the server name.
func Frontend(d *service.Service, name string) httpserver.Frontend {
	s := &handler{d, `{"servername":` + string(httpserver.AppendString(nil, name))}
	return httpserver.Frontend{FormatError: s.fail, Routes: []httpserver.Route{
		{Method: http.MethodGet, Pattern: "/getlock", Auth: httpserver.AuthQuery, Requires: httpserver.CheckedByHandler, Mutates: true, Handle: s.get},
		{Method: http.MethodDelete, Pattern: "/releaselock", Auth: httpserver.AuthQuery, Requires: httpserver.CheckedByHandler, Handle: s.release},
		{
			Method: http.MethodGet, Pattern: "/status", Auth: httpserver.AuthQuery, Requires: httpserver.CheckedByHandler, Streams: true, Handle: s.status,
			MissingAuth: apierr.InvalidField("auth", `The parameter "auth" is required: it is the API key or an access token.`), // as the original answers here
		},
	}}
}

func (s *handler) get(c *httpserver.Call) error {
	q, err := c.Query()
	if err != nil {
		return err
	}
	name, err := httpserver.Param(q, "lockname", "name")
	if err != nil {
		return err
	}
	ttl, wait, err := c.TTLAndWait(s.svc, nil)
	if err != nil {
		return err
	}
	a, out, err := s.svc.AcquireExclusive(c, name, ttl, wait)
	if err != nil {
		return err
	}
	if out.Code != locktable.Granted {
		c.Buf = append(s.appendLock(c.Buf[:0], name, ""), `,"lockacquired":false}`...)
		return c.JSON(http.StatusOK)
	}
	c.Buf = append(s.appendLock(c.Buf[:0], name, a.GetKey()), `,"lockacquired":true}`...)
	c.Deliver(s.svc, a, service.Policy{NewKey: true}, httpserver.JSONType)
	return nil
}

func (s *handler) appendLock(b []byte, name, key string) []byte {
	b = append(b, s.server...)
	b = append(b, `,"lockname":`...)
	b = httpserver.AppendString(b, name)
	b = append(b, `,"sessiontoken":`...)
	return httpserver.AppendString(b, key)
}

func (s *handler) release(c *httpserver.Call) error {
	q, err := c.Query()
	if err != nil {
		return err
	}
	name, err := httpserver.Param(q, "lockname", "name")
	if err != nil {
		return err
	}
	key, err := httpserver.Param(q, "token", "sessiontoken", "key")
	if err != nil {
		return err
	}
	released, err := s.svc.Release(c, name, key)
	if err != nil {
		return err
	}
	b := append(c.Buf[:0], s.server...)
	b = append(b, `,"lockname":`...)
	b = httpserver.AppendString(b, name)
	status := http.StatusOK
	if released {
		b = append(b, `,"lockreleased":true}`...)
	} else {
		b, status = append(b, `,"lockreleased":false}`...), http.StatusBadRequest
	}
	c.Buf = b
	return c.JSON(status)
}

const (
	// How many locks one step of a listing reads, so that others can use the table in between, and how many holders of each.
	step, perLock = 256, 10
	// A long answer is sent in pieces of about this size.
	chunkSize = 16 << 10
)

// status lists the locks that are held, in name order. A lock that comes or goes meanwhile may be missed.
func (s *handler) status(c *httpserver.Call) error {
	b := append(c.Buf[:0], s.server...)
	b = append(b, `,"status":"ok","locks":[`...)
	after, first := "", true
	for more := true; more; {
		var page []locktable.LockInfo
		var now locktable.Time
		err := s.svc.Read(c, func(t *locktable.Table, at locktable.Time) { page, now = s.page(c, t, after), at })
		if err != nil {
			return err
		}
		more = len(page) == step
		for i := range page {
			after = page[i].Name
			if len(page[i].Holders) == 0 {
				continue
			}
			if !first {
				b = append(b, ',')
			}
			first = false
			b = appendHold(b, &page[i], now)
		}
		if b, err = stream(c, b, more); err != nil {
			return apierr.ErrGone
		}
	}
	c.Buf = append(b, `]}`...)
	if c.Status == 0 {
		return c.JSON(http.StatusOK)
	}
	c.ExtendWriteDeadline()
	_, _ = c.W.Write(c.Buf)
	return nil
}

// page returns some locks at which the caller may look.
func (s *handler) page(c *httpserver.Call, t *locktable.Table, after string) []locktable.LockInfo {
	return service.Page(s.svc, c.Caller(), "", after, step, func(l *locktable.LockInfo) string { return l.Name },
		func(prefix, after string, limit int) []locktable.LockInfo {
			return t.Locks(prefix, after, limit, perLock)
		})
}

// stream writes b as the next piece of a long answer if there is more to come and enough of it, and returns what is left to write. The first
// piece sends the header.
func stream(c *httpserver.Call, b []byte, more bool) ([]byte, error) {
	if !more || len(b) < chunkSize {
		return b, nil
	}
	if c.Status == 0 {
		c.W.Header()["Content-Type"] = httpserver.JSONType
		c.Status = http.StatusOK
	}
	c.ExtendWriteDeadline()
	_, err := c.W.Write(b)
	return b[:0], err
}

// appendHold appends one lock, with the remaining seconds of the holder that expires last. The original showed the key of every lock to
// everybody, which this server does not.
func appendHold(b []byte, l *locktable.LockInfo, now locktable.Time) []byte {
	var last locktable.Time
	for i := range l.Holders {
		last = max(last, l.Holders[i].Deadline)
	}
	b = append(b, `{"lockname":`...)
	b = httpserver.AppendString(b, l.Name)
	b = append(b, `,"sessiontoken":"redacted","remaining":`...)
	b = service.AppendMillis(b, last.Sub(now))
	return append(b, '}')
}

func (s *handler) fail(b []byte, r *apierr.Error) (body []byte, contentType []string) {
	b = append(b, s.server...)
	b = append(b, `,"error":`...)
	b = httpserver.AppendString(b, r.Detail)
	return append(b, '}'), httpserver.JSONType
}
