package server

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/audit"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// audited changes the routes of orders: they check the right of the caller by RequireAudited, which also writes refusals to the audit log.
func (s *Server) audited(frontends []httpserver.Frontend) []httpserver.Frontend {
	for _, frontend := range frontends {
		for i := range frontend.Routes {
			rt := &frontend.Routes[i]
			if rt.AuditAction == "" {
				continue
			}
			action, perm, handle := rt.AuditAction, cmp.Or(rt.Requires, acl.Admin), rt.Handle
			rt.Requires = httpserver.CheckedByHandler
			rt.Handle = func(c *call) error {
				if err := s.svc.RequireAudited(c, perm, &service.AuditEvent{Action: action, Name: c.Params[0]}); err != nil {
					return err
				}
				return handle(c)
			}
		}
	}
	return frontends
}

// Most lines a minute, so that the usual log stays readable: a client of Redis that overwrites keys breaks a hold each time.
const (
	refusedEach, refusedAll = 10, 60
	loggedAll               = 600
)

// auditor is the service.Audit of a server: every order that was carried out is in the usual log, and with --audit-log all orders are in that file.
type auditor struct {
	server          *Server
	file            *audit.File // nil: there is none
	refused, logged *audit.Throttle
}

// openAudit opens the file of --audit-log.
func (s *Server) openAudit() (err error) {
	s.audit = &auditor{server: s, refused: audit.NewThrottle(refusedEach, refusedAll), logged: audit.NewThrottle(loggedAll, loggedAll)}
	if s.config.AuditLog == "" {
		return nil
	}
	if s.audit.file, err = audit.Open(s.config.AuditLog); err != nil {
		return fmt.Errorf("--audit-log: %w", err)
	}
	return nil
}

// ReopenAuditLog opens the file of --audit-log anew, after somebody has moved it away. After an error, the old one stays in use.
func (s *Server) ReopenAuditLog() error {
	if s.audit.file == nil {
		return nil
	}
	return s.audit.file.Reopen()
}

// Ready is part of service.Audit.
func (a *auditor) Ready() error {
	if a.file == nil {
		return nil
	}
	return a.file.Ready()
}

// Write is part of service.Audit.
func (a *auditor) Write(c service.Client, o *service.AuditEvent, err error) error {
	now := time.Now()
	l := audit.Line{
		Time: audit.Stamp(now), Node: a.server.backend.Status().Name, Action: o.Action, Name: o.Name, Detail: o.Detail,
		Who: a.server.svc.Principal(c.Caller()), Owner: o.Owner, Reason: o.Reason, Outcome: audit.Done, Holds: o.Holds,
	}
	l.Protocol, l.Remote = a.server.origin(c)
	switch {
	case apierr.Indeterminate(err):
		l.Outcome = audit.Unknown
	case err != nil:
		l.Outcome, l.Code = audit.Refused, string(apierr.From(err).Code)
	}
	if err == nil || l.Outcome == audit.Unknown {
		a.log(&l, now)
	}
	if a.file == nil || l.Outcome == audit.Refused && !a.refused.Allows(l.Who, now) {
		return nil
	}
	l.LeftOut = a.refused.LeftOut()
	if err := a.file.Write(l.JSON()); err != nil {
		a.server.log.Error("cannot write the audit log; rejecting administrative operations", "error", err)
		return err
	}
	return nil
}

// log tells of an order in the usual log. No other line there has names; but an order needs them, since somebody is responsible for it.
func (a *auditor) log(l *audit.Line, now time.Time) {
	if !a.logged.Allows("", now) {
		return
	}
	log := a.server.log
	about := []any{
		"outcome", l.Outcome, "action", l.Action, "name", l.Name, "detail", l.Detail, "holds", l.Holds, "owner", l.Owner, "reason", l.Reason,
		"principal", l.Who, "protocol", l.Protocol, "remote", l.Remote,
	}
	switch l.Action {
	case service.ActionHandOver:
		log.Info("lock handed over", about...)
	case service.ActionCreateToken, service.ActionChangeToken, service.ActionRotateToken, service.ActionPutToken, service.ActionRemoveToken:
		log.Info("access token changed", about...)
	case service.ActionKill:
		log.Info("connection killed", about...)
	case service.ActionSetCalendar:
		log.Warn("cluster wall clock set", about...)
	case service.ActionTakeBackup:
		log.Info("backup requested", about...)
	case service.ActionAddMember, service.ActionPromoteMember, service.ActionRemoveMember, service.ActionTransferLeadership:
		log.Info("cluster membership or leadership change requested", about...)
	case service.ActionBreak:
		log.Warn("lock force-released", about...)
	default:
		log.Info("administrative operation completed", about...)
	}
}

// origin returns the protocol and the address of a client.
func (s *Server) origin(c service.Client) (protocol, remote string) {
	switch c := c.(type) {
	case *call:
		if strings.HasPrefix(c.R.URL.Path, "/terraform/") {
			return "terraform", c.R.RemoteAddr
		}
		return "http", c.R.RemoteAddr
	case *service.Conn:
		for _, p := range s.ports {
			if p.has(c) {
				return p.Name, c.RemoteAddr().String()
			}
		}
	}
	return "", ""
}

// has reports whether the port serves c.
func (p *openPort) has(c *service.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.conns[c]
	return ok
}
