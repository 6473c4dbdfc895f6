package command

// FromAcquire wraps a in a Command.
func FromAcquire(a *Acquire) *Command {
	var parts struct { // one allocation instead of two, on the hot path
		command Command
		op      Command_Acquire
	}
	parts.op.Acquire = a
	parts.command.Op = &parts.op
	return &parts.command
}

// FromRelease wraps r.
func FromRelease(r *Release) *Command {
	var parts struct {
		command Command
		op      Command_Release
	}
	parts.op.Release = r
	parts.command.Op = &parts.op
	return &parts.command
}

// FromRenew wraps r.
func FromRenew(r *Renew) *Command { return &Command{Op: &Command_Renew{Renew: r}} }

// FromAbandon wraps a.
func FromAbandon(a *Abandon) *Command { return &Command{Op: &Command_Abandon{Abandon: a}} }

// FromPoll wraps p.
func FromPoll(p *Poll) *Command { return &Command{Op: &Command_Poll{Poll: p}} }

// FromOpenSession wraps o.
func FromOpenSession(o *OpenSession) *Command {
	return &Command{Op: &Command_OpenSession{OpenSession: o}}
}

// FromRenewSession wraps r.
func FromRenewSession(r *RenewSession) *Command {
	return &Command{Op: &Command_RenewSession{RenewSession: r}}
}

// FromEndSession wraps e.
func FromEndSession(e *EndSession) *Command { return &Command{Op: &Command_EndSession{EndSession: e}} }

// FromConfigure wraps c.
func FromConfigure(c *Configure) *Command { return &Command{Op: &Command_Configure{Configure: c}} }

// FromRaise wraps r.
func FromRaise(r *Raise) *Command { return &Command{Op: &Command_Raise{Raise: r}} }

// FromClaimTask wraps c.
func FromClaimTask(c *ClaimTask) *Command { return &Command{Op: &Command_ClaimTask{ClaimTask: c}} }

// FromFinishTask wraps f.
func FromFinishTask(f *FinishTask) *Command { return &Command{Op: &Command_FinishTask{FinishTask: f}} }

// FromRenewTask wraps r.
func FromRenewTask(r *RenewTask) *Command { return &Command{Op: &Command_RenewTask{RenewTask: r}} }

// FromForgetTask wraps f.
func FromForgetTask(f *ForgetTask) *Command { return &Command{Op: &Command_ForgetTask{ForgetTask: f}} }

// FromSettleTask wraps s.
func FromSettleTask(s *SettleTask) *Command { return &Command{Op: &Command_SettleTask{SettleTask: s}} }

// FromControlTask wraps c.
func FromControlTask(c *ControlTask) *Command {
	return &Command{Op: &Command_ControlTask{ControlTask: c}}
}

// FromAsk wraps a.
func FromAsk(a *Ask) *Command { return &Command{Op: &Command_Ask{Ask: a}} }

// FromBreak wraps b.
func FromBreak(b *Break) *Command { return &Command{Op: &Command_Break{Break: b}} }

// FromHandOver wraps h.
func FromHandOver(h *HandOver) *Command { return &Command{Op: &Command_HandOver{HandOver: h}} }

// FromCalendar wraps c.
func FromCalendar(c *Calendar) *Command { return &Command{Op: &Command_Calendar{Calendar: c}} }

// FromPutLimit wraps p.
func FromPutLimit(p *PutLimit) *Command { return &Command{Op: &Command_PutLimit{PutLimit: p}} }

// FromRemoveLimit wraps r.
func FromRemoveLimit(r *RemoveLimit) *Command {
	return &Command{Op: &Command_RemoveLimit{RemoveLimit: r}}
}

// FromPutAccessToken wraps p.
func FromPutAccessToken(p *PutAccessToken) *Command {
	return &Command{Op: &Command_PutAccessToken{PutAccessToken: p}}
}

// FromRemoveAccessToken wraps r.
func FromRemoveAccessToken(r *RemoveAccessToken) *Command {
	return &Command{Op: &Command_RemoveAccessToken{RemoveAccessToken: r}}
}

// FromResetLock wraps r.
func FromResetLock(r *ResetLock) *Command { return &Command{Op: &Command_ResetLock{ResetLock: r}} }

// FromEndSessions wraps e.
func FromEndSessions(e *EndSessions) *Command {
	return &Command{Op: &Command_EndSessions{EndSessions: e}}
}

// FromRevoke wraps op in a command.
func FromRevoke(op *Revoke) *Command { return &Command{Op: &Command_Revoke{Revoke: op}} }

// FromDeliver wraps op in a command.
func FromDeliver(op *Deliver) *Command { return &Command{Op: &Command_Deliver{Deliver: op}} }
