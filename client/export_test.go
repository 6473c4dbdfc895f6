package client

// RenewNow triggers a renewal without waiting for a third of the TTL.
func (l *Lease) RenewNow() { l.renewer.wake() }

// RenewNow triggers a renewal without waiting for a third of the TTL.
func (s *Session) RenewNow() { s.renewer.wake() }
