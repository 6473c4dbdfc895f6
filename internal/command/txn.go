package command

import "slices"

// FromConditional wraps c.
func FromConditional(c *Conditional) *Command {
	var parts struct { // one allocation, because every Redis unlock is such a command
		command Command
		op      Command_Conditional
	}
	parts.op.Conditional = c
	parts.command.Op = &parts.op
	return &parts.command
}

// FromTxn wraps x.
func FromTxn(x *Txn) *Command { return &Command{Op: &Command_Txn{Txn: x}} }

// Acquires returns the acquires in x.
func (x *Txn) Acquires() (acquires []*Acquire) {
	for _, lock := range x.GetLocks() {
		if acquire := lock.GetAcquire(); acquire != nil {
			acquires = append(acquires, acquire)
		}
	}
	return acquires
}

// Idempotent reports whether x gives the same result if it is applied twice. The lock table
// recognises a retry by the keys of its acquires. Without any, only plain renewals are safe: a
// second copy of anything else would report a conflict with the first.
func (x *Txn) Idempotent() bool {
	onlyRenews := true
	for _, lock := range x.GetLocks() {
		if lock.GetAcquire() != nil {
			return true
		}
		onlyRenews = onlyRenews && lock.OnlyRenews() && lock.Deadline == nil
	}
	return onlyRenews && !x.SetsMarker()
}

// SetsMarker reports whether x sets a marker.
func (x *Txn) SetsMarker() bool {
	return slices.ContainsFunc(x.GetMarkers(), func(marker *TxnMarker) bool { return marker.GetTtl() != 0 })
}

// Changes reports whether l does more than state a condition.
func (l *TxnLock) Changes() bool {
	return l.GetAcquire() != nil || l.GetRenewTtl() != 0 || l.GetRelease() > 0 || l.GetTouch()
}

// OnlyRenews reports whether l makes no change other than a renewal.
func (l *TxnLock) OnlyRenews() bool {
	return l.GetAcquire() == nil && l.GetRelease() == 0 && !l.GetTouch()
}
