package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// historyChunkLen is the number of past leases per snapshot record. It is part of the format and
// must not change.
const historyChunkLen = 1024

// collectHistory collects the next chunk of past leases, or returns false if none are left. A past
// lease is immutable, so only its dropped mark has to be read now.
func (s *Snapshot) collectHistory() bool {
	var holds []*past
	for len(s.past) > 0 && len(holds) < historyChunkLen {
		if p := s.past[0]; p.dropped == 0 || p.dropped > s.dropped {
			holds = append(holds, p)
		}
		s.past = s.past[1:]
	}
	if len(holds) == 0 {
		return false
	}
	s.collectLater(func() *command.Record {
		r := &command.HistoryRecord{Holds: make([]*command.PastHold, 0, len(holds))}
		for _, p := range holds {
			r.Holds = append(r.Holds, p.record())
		}
		return &command.Record{Kind: &command.Record_History{History: r}}
	})
	s.trailer.History += uint64(len(holds))
	return true
}

func (p *past) record() *command.PastHold {
	r := &command.PastHold{
		Name: p.name, Token: p.token, Mode: Mode(p.mode), Slots: p.slots, Owner: p.owner, Since: int64(p.since), Ended: int64(p.ended),
		Waited: int64(p.waited), How: uint32(p.how),
	}
	r.Take, r.Permits = p.permits.record()
	r.Per = int64(p.permits.Per)
	if p.cause != nil {
		r.By, r.Reason = p.cause.by, p.cause.reason
	}
	return r
}

func (r *restorer) restoreHistory(x *command.HistoryRecord) error {
	if n := len(x.GetHolds()); n == 0 || n > historyChunkLen || r.count.GetHistory()%historyChunkLen != 0 {
		return bad("a history record has the wrong size")
	}
	for _, h := range x.GetHolds() {
		how := EventKind(h.GetHow())
		ordered := how == EventBroken || how == EventHandedOver
		switch {
		case h.GetHow() > 255 || how != EventReleased && how != EventExpired && !ordered:
			return bad("a past lease has an invalid end reason")
		case !ordered && h.GetBy()+h.GetReason() != "":
			return bad("a past lease has an operator or reason, but was not broken or handed over")
		case h.GetMode() != Exclusive && h.GetMode() != Shared:
			return bad("a past lease has an unknown mode")
		}
		p := &past{
			name: h.GetName(), owner: h.GetOwner(), token: h.GetToken(), since: Time(h.GetSince()), ended: Time(h.GetEnded()),
			waited: time.Duration(h.GetWaited()), slots: h.GetSlots(), mode: uint8(h.GetMode()), how: uint8(how),
		}
		var err error
		if p.permits, err = restorePermits(h.GetSlots(), h.GetTake(), h.GetPermits()); err != nil {
			return err
		}
		p.permits.Per = time.Duration(h.GetPer())
		if ordered {
			p.cause = r.causeOf(h.GetBy(), h.GetReason())
		}
		r.table.past.add(p, 1<<62)
		r.count.History++
	}
	return nil
}
