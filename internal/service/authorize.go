package service

import (
	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// authorize checks that the caller has the required permission. owner is the command's owner field,
// or nil if it has none. Commands that have an owner are throttled, and authorize prefixes the
// owner with the caller's verified identity.
func (s *Service) authorize(caller auth.Caller, owner *string, required func() (acl.Permission, []string)) error {
	permissions, err := s.Permissions(caller)
	if err != nil {
		return err
	}

	if owner != nil { // renewals and releases are never throttled
		if err := s.Throttle(caller); err != nil {
			return err
		}
		stamped, err := s.stampOwner(caller, *owner)
		if err != nil {
			return err
		}
		if stamped != *owner { // do not write to a resubmitted command: the Raft log may be reading it
			*owner = stamped
		}
	}

	return auth.Check(permissions, required)
}

// requiredFor returns the permission that a command requires, and on which names. Without names,
// the permission on any name is enough, because the lock key or session ID proves ownership.
// Commands that are not listed require admin.
func requiredFor(cmd *command.Command) (acl.Permission, []string) {
	one := func(name string) []string {
		if name == "" {
			return nil
		}
		return []string{name}
	}

	switch op := cmd.GetOp().(type) {
	case *command.Command_Acquire:
		return requiredToAcquire(op.Acquire)
	case *command.Command_Release:
		return acl.Lock, one(op.Release.GetName())
	case *command.Command_Renew:
		return acl.Lock, one(op.Renew.GetName())
	case *command.Command_OpenSession, *command.Command_RenewSession, *command.Command_EndSession:
		return acl.Read, nil
	case *command.Command_Calendar:
		if !op.Calendar.GetForce() {
			return acl.Read, nil
		}
	case *command.Command_ClaimTask:
		return requiredToAcquire(op.ClaimTask)
	case *command.Command_FinishTask:
		return acl.Task, one(op.FinishTask.GetName())
	case *command.Command_RenewTask:
		return acl.Task, one(op.RenewTask.GetName())
	case *command.Command_ForgetTask:
		return acl.Task, one(op.ForgetTask.GetName())
	case *command.Command_SettleTask:
		return acl.Task, one(op.SettleTask.GetName())
	case *command.Command_ControlTask:
		return acl.Task, one(op.ControlTask.GetName())
	case *command.Command_Ask:
		return acl.Break, one(op.Ask.GetName())
	case *command.Command_Break:
		return acl.Break, one(op.Break.GetName())
	case *command.Command_HandOver:
		return acl.Break, one(op.HandOver.GetName())
	case *command.Command_PutLimit:
		return acl.Break, one(op.PutLimit.GetName())
	case *command.Command_ResetLock:
		return acl.Break, []string{target(op.ResetLock.GetName(), op.ResetLock.GetPrefix())}
	case *command.Command_RemoveLimit:
		return acl.Break, one(op.RemoveLimit.GetName())
	}
	return acl.Admin, nil
}

// requiredToAcquire is requiredFor for a command that may wait in a queue.
func requiredToAcquire(cmd Queued) (acl.Permission, []string) {
	if claim, ok := cmd.(*command.ClaimTask); ok {
		return acl.Task, []string{claim.GetName()}
	}

	acquire := cmd.(*command.Acquire)
	if len(acquire.GetSet()) == 0 {
		return acl.Lock, []string{target(acquire.GetName(), acquire.GetTree())}
	}
	names := make([]string, len(acquire.GetSet()))
	for i, lock := range acquire.GetSet() {
		names[i] = target(lock.GetName(), lock.GetTree())
	}
	return acl.Lock, names
}

// ownerIn returns the owner field of a command, or nil if it has none.
func ownerIn(cmd *command.Command) *string {
	switch op := cmd.GetOp().(type) {
	case *command.Command_Acquire:
		return &op.Acquire.Owner
	case *command.Command_OpenSession:
		return &op.OpenSession.Owner
	case *command.Command_ClaimTask:
		return &op.ClaimTask.Owner
	case *command.Command_SettleTask:
		return &op.SettleTask.Owner
	case *command.Command_ControlTask:
		return &op.ControlTask.Owner
	case *command.Command_Ask:
		return &op.Ask.Owner
	case *command.Command_Break:
		return &op.Break.Owner
	}
	return nil
}

// stampOwner prefixes owner with the caller's identity. It rejects an owner that contains a forged
// identity.
func (s *Service) stampOwner(caller auth.Caller, owner string) (string, error) {
	identity := s.IdentityOf(caller)
	if claimed, rest := locktable.SplitOwner(owner); claimed != "" || rest != owner {
		if claimed == identity && claimed != "" { // the same command is being resubmitted
			return owner, nil
		}
		return "", apierr.New(apierr.CodeInvalidRequest, "The owner contains a control character. Use printable text.")
	}
	return locktable.Verified(identity, owner), nil
}

// target returns the name on which a command needs a permission: name itself or, if the command
// affects all names with that prefix, "name*". A permission's name cannot contain "*", so only a
// permission on the whole prefix matches the latter.
func target(name string, prefix bool) string {
	if prefix {
		return name + "*"
	}
	return name
}
