package locktable

import "time"

// PastHold is a lease that has ended.
type PastHold struct {
	Owner        string
	Mode         Mode
	Slots        uint32
	Permits      Permits
	Token        uint64
	Since, Ended Time
	Waited       time.Duration
	// How is EventReleased, EventExpired, EventBroken or EventHandedOver. By and Reason are as in
	// that event.
	How        EventKind
	By, Reason string
	// Since and Ended in nanoseconds since the Unix epoch; 0 if unknown.
	SinceWall, EndedWall int64
}

// History returns up to limit past leases of a lock, newest first. It takes time linear in the
// lock's history.
func (t *Table) History(name string, limit int) []PastHold {
	var out []PastHold
	for _, p := range t.past.Of(name, limit) {
		h := PastHold{
			Owner: p.Owner, Mode: Mode(p.Mode), Slots: p.Slots, Permits: p.Permits, Token: p.Token, Since: p.Since, Ended: p.Ended,
			Waited: p.Waited, How: EventKind(p.How),
		}
		if p.Cause != nil {
			h.By, h.Reason = p.Cause.By, p.Cause.Reason
		}
		h.SinceWall, _ = t.Calendar(p.Since)
		h.EndedWall, _ = t.Calendar(p.Ended)
		out = append(out, h)
	}
	return out
}
