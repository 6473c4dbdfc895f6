package service

import (
	"errors"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// Proposal is one command of a batch, with its result.
type Proposal = node.Proposal

// Level returns the cluster version as this node knows it.
func (s *Service) Level() uint32 { return s.backend.Level() }

// Tickets returns the transactions that have precedence, as this node knows them.
func (s *Service) Tickets() *locktable.Tickets { return s.backend.Tickets() }

// CachedSettings returns the last known settings without blocking. They may be stale, are all zero
// before the first request that needs them, and must not be modified.
func (s *Service) CachedSettings() *command.Settings { return s.settings.Load().settings }

// DoAll applies the commands in order and fills in their results. They share log entries, but are
// not atomic: each is authorized, and succeeds or fails, on its own. Elements that already have an
// error are skipped.
//
// Each command is an Acquire, a Conditional, or a Txn without force, and uses keys from NewKey. An
// Acquire that joins a queue returns Waiting. No grant is ever revoked, even after an error.
func (s *Service) DoAll(c Client, batch []Proposal) {
	for i := range batch {
		if p := &batch[i]; p.Err == nil {
			p.Err = s.authorizeBatched(c.Caller(), p.Command)
		}
	}
	s.proposeAll(c, batch)
}

func (s *Service) proposeAll(c Client, batch []Proposal) {
	ctx := c.Context()
	s.backend.ProposeAll(ctx, batch)
	for i := range batch {
		if p := &batch[i]; p.Err != nil {
			if _, rejected := errors.AsType[*apierr.Error](p.Err); !rejected {
				p.Err = BackendError(ctx, p.Err)
			}
		} else {
			s.redact(c.Caller(), &p.Outcome)
		}
	}
}

func (s *Service) authorizeBatched(caller auth.Caller, cmd *command.Command) error {
	switch op := cmd.GetOp().(type) {
	case *command.Command_Acquire:
		return s.authorizeLock(caller, &op.Acquire.Owner, op.Acquire.GetName())
	case *command.Command_Conditional:
		op.Conditional.Identity = s.IdentityOf(caller)
		if a := op.Conditional.GetIfFree(); a != nil {
			return s.authorizeLock(caller, &a.Owner, a.GetName())
		}
		return s.authorizeLock(caller, nil, op.Conditional.GetName())
	case *command.Command_Txn:
		if !slices.ContainsFunc(op.Txn.GetLocks(), isForced) {
			return s.authorizeTxn(caller, op.Txn)
		}
	}
	return apierr.Internal(errors.New("command cannot be part of a batch"))
}

// authorizeLock is authorize for a command that needs the lock permission on one name.
func (s *Service) authorizeLock(caller auth.Caller, owner *string, name string) error {
	return s.authorize(caller, owner, func() (acl.Permission, []string) { return acl.Lock, []string{name} })
}

func isForced(l *command.TxnLock) bool { return l.GetForceReason() != "" }

// authorizeTxn checks the caller's permission on every lock, and adds its identity to the owner.
func (s *Service) authorizeTxn(caller auth.Caller, x *command.Txn) error {
	for _, l := range x.GetLocks() {
		permission := acl.Read
		if isForced(l) {
			permission = acl.Break
		} else if l.Changes() {
			permission = acl.Lock
		}
		if err := s.Require(caller, permission, l.GetName()); err != nil {
			return err
		}
		if a := l.GetAcquire(); a != nil {
			if err := s.authorizeLock(caller, &a.Owner, l.GetName()); err != nil {
				return err
			}
		}
	}
	for _, name := range x.GetWatch() {
		if err := s.Require(caller, acl.Read, name); err != nil {
			return err
		}
	}
	x.Owner = locktable.Verified(s.IdentityOf(caller), x.GetOwner())
	return nil
}

// DoTxn applies a transaction. events describe its forced changes, and are in the audit log before
// DoTxn returns, unless the outcome is Conflict. As with DoAll, no grant is ever revoked.
func (s *Service) DoTxn(c Client, x *command.Txn, events []*AuditEvent) (locktable.Outcome, error) {
	err := s.authorizeTxn(c.Caller(), x)
	if err == nil && len(events) > 0 {
		err = s.auditReady()
	}
	if err != nil {
		return locktable.Outcome{}, err
	}
	batch := []Proposal{{Command: command.FromTxn(x)}}
	s.proposeAll(c, batch)
	out, err := batch[0].Outcome, batch[0].Err
	if len(events) == 0 || err == nil && out.Code == locktable.Conflict {
		return out, err
	}
	result := err
	if err == nil && out.Code != locktable.Done {
		result = apierr.FromOutcome(&out)
	}
	for _, event := range events {
		if result != nil {
			event.Holds = 0
		}
		if failed := s.write(c, event, result); failed != nil {
			err = failed
		}
	}
	return out, err
}
