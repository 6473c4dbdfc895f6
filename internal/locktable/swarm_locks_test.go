package locktable

import (
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file draws the swarm's commands for locks.

func (s *swarm) acquire() *command.Command {
	a := &command.Acquire{
		Key: s.newKey(), Wait: s.wait(), Owner: s.owner(), Metadata: s.metadata(), RequestId: s.requestID(), AwaitDelivery: s.oneIn(2),
		LockDelay: maybe(s, "lock delays", s.ticks(3)), HeadStart: maybe(s, "head starts", s.ticks(5)), Candidate: s.uses("elections"),
	}
	a.Session, a.Request, a.Ttl = s.lease()
	if isPool := s.uses("pools"); len(s.locks) > 1 && (isPool || s.uses("sets")) {
		for _, i := range s.rng.Perm(len(s.locks))[:min(len(s.locks), 2+s.rng.Intn(2))] {
			a.Set = append(a.Set, s.member(s.locks[i]))
		}
		if isPool {
			a.Needed = s.upTo(len(a.Set) - 1)
		}
		return command.FromAcquire(a)
	}
	m := s.member(s.lock())
	a.Name, a.Mode, a.Slots, a.Take, a.Per, a.Tree = m.Name, m.Mode, m.Slots, m.Take, m.Per, m.Tree
	if s.oneIn(3) && s.uses("polling") {
		a.Wait, a.PolledFor, a.HeadStart = int64(MaxPollingWait), s.ticks(3), 0
	}
	return command.FromAcquire(a)
}

// member draws what a request asks of one lock.
func (s *swarm) member(name string) *command.SetMember {
	m := &command.SetMember{Name: name, Tree: strings.HasSuffix(name, "/")}
	if !m.Tree && (s.uses("semaphores") || s.uses("semaphore "+name)) {
		m.Slots, m.Take, m.Per = 4, s.upTo(4), maybe(s, "rate limit "+name, 3*s.tick)
	} else {
		m.Mode = maybe(s, "shared", Shared)
	}
	return m
}

func (s *swarm) release() *command.Command {
	r := &command.Release{Key: s.key()}
	r.Session, r.Request = s.caller(r.Key)
	switch used := s.upTo(6) - 1; {
	case s.uses("usage"):
		r.Used = &used
	case s.oneIn(2) && s.uses("named usage"):
		r.Name, r.Usage = s.lock(), []*command.Usage{{Name: s.lock(), Used: used}}
	}
	return command.FromRelease(r)
}

func (s *swarm) limit() *command.Command {
	name := s.lock()
	per := maybe(s, "rate limit "+name, s.ticks(4))
	return pick(s.rng, []*command.Command{
		command.FromPutLimit(&command.PutLimit{Name: name, Slots: s.upTo(9), Per: per}),
		command.FromPutLimit(&command.PutLimit{Name: name, Slots: s.upTo(4), KeepPer: true}),
		command.FromPutLimit(&command.PutLimit{Name: name, KeepSlots: true, Per: per}),
		command.FromPutLimit(&command.PutLimit{Name: name, Pause: true, KeepPer: s.oneIn(2)}),
		command.FromRemoveLimit(&command.RemoveLimit{Name: name}),
		command.FromResetLock(&command.ResetLock{Name: name, LockDelay: s.oneIn(2), Prefix: s.oneIn(3), After: maybe(s, "pages", s.lock())}),
	})
}

func (s *swarm) operator() *command.Command {
	name, key, token := s.lock(), s.key(), s.table.grants.LastToken()
	if c := s.table.claimOf("", key); c != nil && !c.Waiting() {
		name, token = c.Lock().Name(), c.Token()
	}
	session, request := s.caller(key)
	return pick(s.rng, []*command.Command{
		command.FromBreak(&command.Break{Name: s.lock(), UpToToken: token, Owner: s.owner(), Reason: s.text()}),
		command.FromBreak(&command.Break{Name: s.lock(), OnlyToken: token, Owner: s.owner(), Reason: s.text()}),
		command.FromBreak(&command.Break{Name: name, UpToToken: token, Owner: s.owner(), Reason: s.text(), Stop: true}),
		command.FromAsk(&command.Ask{Name: name, Owner: s.owner(), Reason: s.text(), Within: s.ticks(3)}),
		command.FromHandOver(&command.HandOver{Name: name, Key: key, To: s.text(), Session: session, Request: request}),
	})
}

func (s *swarm) conditional() *command.Command {
	c := &command.Conditional{Name: s.lock(), Metadata: s.metadata(), Identity: maybe(s, "identity", s.identity()), Ttl: s.ticks(4) - s.tick}
	if c.Ttl > 0 && s.oneIn(2) {
		c.IfFree = &command.Acquire{Name: c.Name, Key: s.newKey(), Ttl: c.Ttl, Metadata: c.Metadata, Owner: Verified(c.Identity, "")}
	}
	return command.FromConditional(c)
}

func (s *swarm) txn() *command.Command {
	x := &command.Txn{Owner: s.owner(), Watch: maybe(s, "watches", []string{s.lock()}), Ticket: maybe(s, "tickets", uint64(s.upTo(3)))}
	for _, name := range s.locks {
		if s.oneIn(len(s.locks)) {
			x.Locks = append(x.Locks, s.txnLock(name))
		}
	}
	if s.uses("markers") {
		id := markerID(pick(s.rng, testMarkers))
		deadline := s.table.Marker(MarkerID(id), s.table.Now()).Deadline
		x.Markers = []*command.TxnMarker{{Id: id, Deadline: int64(deadline), Ttl: min(s.ticks(4), int64(MaxMarkerTTL)), Value: []byte(s.text())}}
	}
	return command.FromTxn(x)
}

// txnLock draws a change of one lock, with a condition that usually holds.
func (s *swarm) txnLock(name string) *command.TxnLock {
	if s.oneIn(6) {
		return &command.TxnLock{Name: name, IfMetadata: new(s.metadata()), RenewTtl: s.ticks(8)}
	}
	l := s.table.Version(name, s.table.Now()).Condition(name, s.oneIn(3), s.oneIn(3))
	l.Release, l.ForceReason, l.Touch = s.upTo(int(l.Holders)+1)-1, maybe(s, "force", "why"), s.oneIn(8)
	if s.oneIn(8) {
		l.Token++
	}
	if s.oneIn(2) {
		session := pick(s.rng, []string{"", s.newKey(), s.table.Summary(name).Session})
		l.Acquire = &command.Acquire{Key: s.newKey(), Ttl: s.ticks(8), Session: session, Metadata: s.metadata(), RequestId: s.requestID()}
	} else if l.Release < l.Holders {
		l.RenewTtl = s.ticks(8)
	}
	return l
}
