package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// asker is a request for a claim: a *command.Acquire, or a *command.ClaimTask.
type asker interface {
	GetKey() string
	GetSession() string
	GetRequest() uint64
	GetRequestId() uint64
	GetTtl() int64
	GetWait() int64
	GetOwner() string
	GetMetadata() string
}

// once answers a by do. If its session has given a number to it, a repetition gets the same answer.
func (t *Table) once(a asker, op uint32, do func() Outcome) Outcome {
	if a.GetRequest() == 0 {
		return do()
	}
	s := t.grants.Session(a.GetSession())
	if s == nil {
		return t.noSession(a.GetSession())
	}
	return t.numbered(s, request{number: a.GetRequest(), op: op, key: a.GetKey()}, do)
}

func (t *Table) noSession(id string) Outcome {
	if t.privateClaim(id) != nil {
		return Outcome{Code: SessionPrivate}
	}
	return Outcome{Code: NoSession}
}

// again answers a, whose key has the claim c already. If a does not want to wait for it any longer, it is refused as refuse says.
func (t *Table) again(c *grant.Claim, a asker, refuse func() Outcome) Outcome {
	switch {
	case !c.Waiting():
		t.delivered(c, a.GetRequestId())
		return t.grantedOutcome(c)
	case a.GetWait() == 0:
		t.grants.Remove(c, grant.TimedOut, false)
		return refuse()
	case c.RequestID() != a.GetRequestId():
		t.emitClaim(c, EventSuperseded)
		t.grants.SetRequestID(c, a.GetRequestId())
	}
	t.grants.RestartWait(c, t.waitDeadlines(a.GetWait()))
	return t.waitingOutcome(c, t.position(c))
}

// delivered records that the client knows of its hold c, since it has asked for it again. A request with the same attachment proves
// nothing: it is the same request, sent twice by its gateway.
func (t *Table) delivered(c *grant.Claim, requestID uint64) {
	if c.RequestID() != requestID {
		t.grants.SetRequestID(c, 0)
	}
}

// fresh completes the request r for a, whose key has no claim, unless it is refused for its key or its session. claims is how many it asks for.
func (t *Table) fresh(r *grant.Request, key Key, a asker, claims int) (o Outcome, refused bool) {
	switch {
	case t.spent.has(key):
		return t.unlessBroken(a.GetKey(), KeySpent), true
	case t.grants.Session(a.GetKey()) != nil:
		return Outcome{Code: KeyInUse}, true
	}
	r.Key, r.TTL, r.RequestID = key, time.Duration(a.GetTtl()), a.GetRequestId()
	r.Attrs.Owner, r.Attrs.Metadata = a.GetOwner(), a.GetMetadata()
	if a.GetSession() == "" {
		return o, false
	}
	r.Session = t.grants.Session(a.GetSession())
	switch {
	case r.Session == nil:
		return t.noSession(a.GetSession()), true
	case r.Session.Len()+claims > int(t.settings.GetMaxKeysPerSession()):
		return Outcome{Code: TooManyKeys}, true
	}
	return o, false
}

// sharedID returns the id of the shared session of c, or "".
func sharedID(c *grant.Claim) string {
	if s := c.Session(); s != nil {
		return s.ID()
	}
	return ""
}

// full reports whether, and in which way, the table is too full for one more claim, which takes so much text beside that of its notes.
func (t *Table) full(a asker, text int) (Code, bool) {
	switch {
	case t.grants.Claims() >= int(t.settings.GetMaxClaims()):
		return TooManyKeys, true
	case !t.textFits(text + len(a.GetOwner()) + len(a.GetMetadata())):
		return TooMuchText, true
	case t.exceedsQuota(a.GetOwner(), 1, false):
		return ShareUsed, true
	}
	return 0, false
}

// track adds the texts of the new claim c, which Forgotten subtracts.
func (t *Table) track(c *grant.Claim) *grant.Claim {
	t.text += textBytes(c)
	t.addUsage(c, lockCount(c), 0)
	if c.SetSize() > 0 {
		t.sets++
	}
	return c
}

// untrack is the reverse of counted.
func (t *Table) untrack(c *grant.Claim) {
	t.text -= textBytes(c)
	t.addUsage(c, -lockCount(c), 0)
	if c.SetSize() > 0 {
		t.sets--
	}
}

// textBytes is how much of MaxTextBytes c takes, with all claims of its set.
func textBytes(c *grant.Claim) uint64 {
	n := uint64(len(c.Owner()) + len(c.Metadata()))
	for m := range c.Members() {
		n += uint64(permitText(m.Take()))
	}
	if c.SetSize() > 0 {
		n += setTextBytes(c)
	}
	return n
}

// textFits reports whether so many bytes of text may be added.
func (t *Table) textFits(text int) bool {
	return t.text+t.grants.NameBytes()+uint64(text) <= t.settings.GetMaxTextBytes()
}

// waitDeadlines returns how long a place lasts that waits from now on.
func (t *Table) waitDeadlines(wait int64) grant.WaitDeadlines {
	until := Never
	if wait > 0 {
		until = t.Now().Add(time.Duration(wait))
	}
	return grant.WaitDeadlines{Until: until, Grace: t.grace()}
}

// grace returns until when a waiting client has to give a sign of life.
func (t *Table) grace() Time { return t.Now().Add(time.Duration(t.settings.GetWaiterGrace())) }
