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

// audited wraps the routes that have an AuditAction, so that their permission check also records
// denied requests in the audit log.
func (s *Server) audited(frontends []httpserver.Frontend) []httpserver.Frontend {
	for _, frontend := range frontends {
		for i := range frontend.Routes {
			route := &frontend.Routes[i]
			if route.AuditAction == "" {
				continue
			}

			action, perm, handle := route.AuditAction, cmp.Or(route.Requires, acl.Admin), route.Handle
			route.Requires = httpserver.CheckedByHandler
			route.Handle = func(call *call) error {
				if err := s.svc.RequireAudited(call, perm, &service.AuditEvent{
					Action: action,
					Name:   call.Params[0],
				}); err != nil {
					return err
				}
				return handle(call)
			}
		}
	}
	return frontends
}

// Limits on lines per minute: for denied requests in the audit log (per principal and in total),
// and for operations in the server log. The latter keeps the server log readable when a Redis
// client overwrites keys, since each overwrite is a force-release.
const (
	rejectedPerCaller, rejectedTotal = 10, 60
	loggedAll                        = 600
)

// auditor implements service.Audit. It writes administrative operations that may have taken effect
// to the server log and, with --audit-log, all of them to that file.
type auditor struct {
	server           *Server
	file             *audit.File // nil if there is none
	rejected, logged *audit.Throttle
}

// openAudit sets up the auditor and opens the --audit-log file.
func (s *Server) openAudit() (err error) {
	s.audit = &auditor{
		server:   s,
		rejected: audit.NewThrottle(rejectedPerCaller, rejectedTotal),
		logged:   audit.NewThrottle(loggedAll, loggedAll),
	}
	if s.config.AuditLog == "" {
		return nil
	}
	if s.audit.file, err = audit.Open(s.config.AuditLog); err != nil {
		return fmt.Errorf("--audit-log: %w", err)
	}
	return nil
}

// ReopenAuditLog reopens the --audit-log file after log rotation. On error, the old file stays in
// use.
func (s *Server) ReopenAuditLog() error {
	if s.audit.file == nil {
		return nil
	}
	return s.audit.file.Reopen()
}

// Ready implements service.Audit.
func (a *auditor) Ready() error {
	if a.file == nil {
		return nil
	}
	return a.file.Ready()
}

// Write implements service.Audit.
func (a *auditor) Write(client service.Client, event *service.AuditEvent, err error) error {
	now := time.Now()
	line := audit.Line{
		Time:    audit.Stamp(now),
		Node:    a.server.backend.Status().Name,
		Action:  event.Action,
		Name:    event.Name,
		Detail:  event.Detail,
		Who:     a.server.svc.Principal(client.Caller()),
		Owner:   event.Owner,
		Reason:  event.Reason,
		Outcome: audit.Done,
		Holds:   event.Holds,
	}
	line.Protocol, line.Remote = a.server.origin(client)
	switch {
	case apierr.Indeterminate(err):
		line.Outcome = audit.Unknown
	case err != nil:
		line.Outcome, line.Code = audit.Refused, string(apierr.From(err).Code)
	}

	if err == nil || line.Outcome == audit.Unknown {
		a.log(&line, now)
	}

	if a.file == nil || line.Outcome == audit.Refused && !a.rejected.Allows(line.Who, now) {
		return nil
	}
	line.LeftOut = a.rejected.LeftOut()
	if err := a.file.Write(line.JSON()); err != nil {
		a.server.log.Error("cannot write the audit log; rejecting administrative operations", "error", err)
		return err
	}
	return nil
}

// log writes an operation to the server log. These are the only lines there that contain lock
// names; they are needed for accountability.
func (a *auditor) log(line *audit.Line, now time.Time) {
	if !a.logged.Allows("", now) {
		return
	}

	log := a.server.log
	about := []any{
		"outcome", line.Outcome, "action", line.Action, "name", line.Name, "detail", line.Detail,
		"holds", line.Holds, "owner", line.Owner, "reason", line.Reason,
		"principal", line.Who, "protocol", line.Protocol, "remote", line.Remote,
	}

	switch line.Action {
	case service.ActionHandOver:
		log.Info("lock handed over", about...)
	case service.ActionCreateToken, service.ActionChangeToken, service.ActionRotateToken,
		service.ActionPutToken, service.ActionRemoveToken:
		log.Info("access token changed", about...)
	case service.ActionKill:
		log.Info("connection killed", about...)
	case service.ActionTakeBackup:
		log.Info("backup requested", about...)
	case service.ActionAddMember, service.ActionPromoteMember, service.ActionRemoveMember,
		service.ActionTransferLeadership:
		log.Info("cluster membership or leadership change requested", about...)
	case service.ActionBreak:
		log.Warn("lock force-released", about...)
	default:
		log.Info("administrative operation completed", about...)
	}
}

// origin returns the protocol and the remote address of a client.
func (s *Server) origin(client service.Client) (protocol, remote string) {
	switch client := client.(type) {
	case *call:
		if strings.HasPrefix(client.R.URL.Path, "/terraform/") {
			return "terraform", client.R.RemoteAddr
		}
		return "http", client.R.RemoteAddr
	case *service.Conn:
		for _, port := range s.ports {
			if port.has(client) {
				return port.Name, client.RemoteAddr().String()
			}
		}
	}
	return "", ""
}

// has reports whether conn is a connection of this port.
func (p *openPort) has(conn *service.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.conns[conn]
	return ok
}
