package service

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// AuditEvent is something that its caller may have to answer for: it ends the hold of somebody else, or changes who may do what, or the cluster.
// It has no secret in it.
type AuditEvent struct {
	Action string // a word or two, such as break or add_member
	Name   string // of the lock, token or member
	Detail string // what else belongs to the action
	// Owner is what the client calls itself, and Reason why it gives the order.
	Owner, Reason string
	// Holds is how many holds have ended. It is set while the order is carried out.
	Holds int
}

// The actions that Do carries out.
const (
	ActionBreak       = "break"
	ActionHandOver    = "hand_over"
	ActionRenew       = "renew" // somebody else's hold
	ActionPutToken    = "put_token"
	ActionRemoveToken = "remove_token"
	ActionPutLimit    = "put_limit"
	ActionRemoveLimit = "remove_limit"
	ActionResetLimit  = "reset_limit"
	ActionEndSessions = "end_sessions"
	ActionKill        = "kill" // a connection, with all that it holds
)

// The actions that doors carry out themselves, with RunAudited.
const (
	ActionChangeMember       = "change_member" // to add or to promote; a refused caller's body is not read
	ActionAddMember          = "add_member"
	ActionPromoteMember      = "promote_member"
	ActionRemoveMember       = "remove_member"
	ActionTransferLeadership = "transfer_leadership"
	ActionSetCalendar        = "set_calendar"
	ActionTakeBackup         = "take_backup"
	ActionCreateToken        = "create_token"
	ActionChangeToken        = "change_token"
	ActionRotateToken        = "rotate_token"
)

// Audit writes down who gave which order.
type Audit interface {
	// Ready returns why nothing can be written at the moment, or nil.
	Ready() error
	// Write writes that c gave the order, and that it ended with err. It returns when the line is safe.
	Write(c Client, o *AuditEvent, err error) error
}

// SetAudit has all orders written down by a. It is called before there are clients.
func (s *Service) SetAudit(a Audit) { s.audit = a }

// RunAudited has do carry out an order, and the audit tell of it before RunAudited returns. It is for orders that are no command: those go through
// Do. do is called only if the caller has the right at that moment, whatever was found out before its request was read, and if the audit can
// write. A caller with the right "" only has to be let in.
func (s *Service) RunAudited(c Client, perm acl.Permission, o *AuditEvent, do func() error) error {
	may := s.Admit(c.Caller())
	if perm != "" {
		may = s.RequireAudited(c, perm, o)
	}
	if may != nil {
		return may
	}
	return s.runAudited(c, o, do)
}

func (s *Service) runAudited(c Client, o *AuditEvent, do func() error) error {
	if err := s.auditReady(); err != nil {
		return err
	}
	err := do()
	if failed := s.write(c, o, err); failed != nil {
		return failed
	}
	return err
}

// RequireAudited is Require for an order, on the name in it. An attempt without the right is written down.
func (s *Service) RequireAudited(c Client, perm acl.Permission, o *AuditEvent) error {
	return s.auditDenial(c, o, s.Require(c.Caller(), perm, o.Name))
}

// proposeAudited has a command applied that is the order o, and whose caller has the right.
func (s *Service) proposeAudited(c Client, o *AuditEvent, cmd *command.Command) (out locktable.Outcome, err error) {
	var no error // of the lock table, which the caller of Do gets as an outcome
	err = s.runAudited(c, o, func() (err error) {
		if out, err = s.propose(c, cmd); err != nil {
			return err
		}
		if o.Holds = out.Released; out.Code != locktable.Released && out.Code != locktable.Renewed && out.Code != locktable.Done && out.Code != locktable.Ended {
			no = apierr.FromOutcome(&out)
		}
		return no
	})
	if no != nil {
		return out, nil
	}
	return out, err
}

// HandOver has a hold end in favour of a client that waits for its lock. If the hold is the caller's own, as the door has found out, o is nil, and it
// takes the right to lock only; otherwise it is the order o to break the hold.
func (s *Service) HandOver(c Client, h *command.HandOver, o *AuditEvent) (out locktable.Outcome, err error) {
	if o == nil {
		if err := s.Require(c.Caller(), acl.Lock, h.GetName()); err != nil {
			return out, err
		}
		return s.propose(c, command.FromHandOver(h))
	}
	if err := s.RequireAudited(c, acl.Break, o); err != nil {
		return out, err
	}
	return s.proposeAudited(c, o, command.FromHandOver(h))
}

// RenewOther is Do for the renewal of a hold that is not the caller's own, which is the order o.
func (s *Service) RenewOther(c Client, r *command.Renew, o *AuditEvent) (out locktable.Outcome, err error) {
	if err := s.RequireAudited(c, acl.Break, o); err != nil {
		return out, err
	}
	return s.proposeAudited(c, o, command.FromRenew(r))
}

// auditDenial has the audit tell of an order whose caller lacks the right, and returns err. Strangers are not written down: anybody on the network
// can be one.
func (s *Service) auditDenial(c Client, o *AuditEvent, err error) error {
	if r := (*apierr.Error)(nil); o != nil && errors.As(err, &r) && r.Code == apierr.CodeForbidden {
		_ = s.write(c, o, err) // nothing was changed in any case
	}
	return err
}

func (s *Service) auditReady() error {
	if s.audit == nil {
		return nil
	}
	if err := s.audit.Ready(); err != nil {
		return &apierr.Error{Code: apierr.CodeUnavailable, Detail: "The server cannot write its audit log, so it rejects administrative operations. Nothing was changed. See the server log for the cause.", Cause: err}
	}
	return nil
}

// write returns what the client is told if an order that may have taken effect could not be written down.
func (s *Service) write(c Client, o *AuditEvent, err error) error {
	if s.audit == nil {
		return nil
	}
	failed := s.audit.Write(c, o, err)
	if failed == nil || err != nil && !apierr.Indeterminate(err) {
		return nil
	}
	return &apierr.Error{Code: apierr.CodeUnknown, Detail: "The operation may have taken effect, but the server could not write it to the audit log. Check the result before you retry.", Cause: failed}
}

// auditEventOf returns the order that a command is, or nil.
func auditEventOf(c *command.Command) *AuditEvent {
	switch op := c.GetOp().(type) {
	case *command.Command_Break:
		b := op.Break
		_, owner := locktable.SplitOwner(b.GetOwner())
		return &AuditEvent{Action: ActionBreak, Name: b.GetName(), Detail: "tokens up to " + strconv.FormatUint(b.GetUpToToken(), 10), Owner: owner, Reason: b.GetReason()}
	case *command.Command_HandOver:
		return &AuditEvent{Action: ActionHandOver, Name: op.HandOver.GetName(), Detail: "to " + op.HandOver.GetTo()}
	case *command.Command_PutAccessToken:
		a := op.PutAccessToken.GetAccessToken()
		return &AuditEvent{Action: ActionPutToken, Name: a.GetName(), Detail: strings.Join(a.GetRights(), ", ")}
	case *command.Command_RemoveAccessToken:
		return &AuditEvent{Action: ActionRemoveToken, Name: op.RemoveAccessToken.GetName()}
	case *command.Command_PutLimit:
		return &AuditEvent{Action: ActionPutLimit, Name: op.PutLimit.GetName(), Detail: describeLimit(op.PutLimit)}
	case *command.Command_ResetLock:
		return &AuditEvent{Action: ActionResetLimit, Name: resetTarget(op.ResetLock)}
	case *command.Command_EndSessions:
		return &AuditEvent{Action: ActionEndSessions, Name: op.EndSessions.GetAccessToken()}
	case *command.Command_RemoveLimit:
		return &AuditEvent{Action: ActionRemoveLimit, Name: op.RemoveLimit.GetName()}
	}
	return nil
}

// describeLimit returns the audit detail for a new limit.
func describeLimit(l *command.PutLimit) string {
	detail := "slots: " + strconv.FormatUint(uint64(l.GetSlots()), 10)
	if l.GetKeepSlots() {
		detail = "slots unchanged"
	}
	if l.GetPer() > 0 {
		detail += " per " + SecondsText(time.Duration(l.GetPer())) + " seconds"
	}
	return detail
}
