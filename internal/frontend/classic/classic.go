// Package classic implements the classic API of the C++ DoubleDutch: GET /getlock, DELETE
// /releaselock and GET /status. Requests use query parameters, and responses are JSON with the
// fields in a fixed order.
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
	server string // the prefix of every response
}

// Frontend returns the API. Its responses carry name as the server name.
func Frontend(svc *service.Service, name string) httpserver.Frontend {
	s := &handler{svc, `{"servername":` + string(httpserver.AppendString(nil, name))}
	return httpserver.Frontend{FormatError: s.fail, Routes: []httpserver.Route{
		{Method: http.MethodGet, Pattern: "/getlock", Auth: httpserver.AuthQuery, Requires: httpserver.CheckedByHandler, Mutates: true, Handle: s.get},
		{Method: http.MethodDelete, Pattern: "/releaselock", Auth: httpserver.AuthQuery, Requires: httpserver.CheckedByHandler, Essential: true, Handle: s.release},
		{
			Method: http.MethodGet, Pattern: "/status", Auth: httpserver.AuthQuery, Requires: httpserver.CheckedByHandler, Streams: true, Handle: s.status,
			MissingAuth: apierr.InvalidField("auth", `The parameter "auth" is required: it is the API key or an access token.`), // as in the C++ server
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
	return c.JSON(http.StatusOK)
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
	// A listing reads this many locks at a time, and this many holders of each, so that it never
	// blocks the lock table for long.
	step, perLock = 256, 10
	// A long response is sent in chunks of about this size.
	chunkSize = 16 << 10
)

// status lists the held locks in name order. It may miss a lock that is acquired or released
// meanwhile.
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

// page returns the next batch of locks that the caller may read.
func (s *handler) page(c *httpserver.Call, t *locktable.Table, after string) []locktable.LockInfo {
	return service.Page(s.svc, c.Caller(), "", after, step, func(l *locktable.LockInfo) string { return l.Name },
		func(prefix, after string, limit int) []locktable.LockInfo {
			return t.Locks(prefix, after, limit, perLock)
		})
}

// stream writes b as a chunk if it is large enough and more will follow, and returns what remains
// to be written. The first chunk sends the headers.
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

// appendHold appends one lock, with the remaining time of the lease that expires last. Unlike the
// C++ server, it does not disclose the lock key.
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
