package locktable

import (
	"slices"
	"sort"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// The operations that can carry a sequence number. The values are stored in snapshots.
const (
	opAcquire uint32 = iota + 1
	opRelease
	opRenew
	opRenewSession
)

// request identifies a call in a shared session, for deduplication.
type request struct {
	number uint64 // the sequence number, or 0
	op     uint32
	key    string
}

// reply is the stored outcome of a request.
type reply struct {
	request
	code     Code
	released int
}

// replies holds a session's latest replies, sorted by sequence number. All numbers up to forgotten
// have been dropped.
type replies struct {
	forgotten uint64
	list      []reply
}

// find returns the index of the reply to number, and whether it exists.
func (r *replies) find(number uint64) (int, bool) {
	i := sort.Search(len(r.list), func(i int) bool { return r.list[i].number >= number })
	return i, i < len(r.list) && r.list[i].number == number
}

// put stores or replaces p, and drops the lowest numbers beyond most.
func (r *replies) put(p reply, most int) {
	i, ok := r.find(p.number)
	if ok {
		r.list[i] = p
		return
	}
	r.list = slices.Insert(r.list, i, p)
	for len(r.list) > most {
		r.forgotten = r.list[0].number
		r.list = slices.Delete(r.list, 0, 1)
	}
}

// markSpent records that the claim of k has ended, so that a retry of its acquire cannot create
// another one even after the spent key has been forgotten.
func (r *replies) markSpent(k Key) {
	for i := range r.list {
		if p := &r.list[i]; (p.op == opAcquire || p.op == opClaimTask) && p.key == string(k[:]) {
			p.code = KeySpent
		}
	}
}

// numbered deduplicates q: it returns the stored outcome, or runs do and stores the result.
func (t *Table) numbered(s *grant.Session, q request, do func() Outcome) Outcome {
	if q.number == 0 {
		return do()
	}
	rs := repliesOf(s)
	if q.number <= rs.forgotten {
		return Outcome{Code: RequestTooOld}
	}
	i, known := rs.find(q.number)
	if known {
		p := rs.list[i]
		if p.request != q {
			return Outcome{Code: RequestMismatch}
		}
		if o, ok := t.replay(s, p); ok {
			return o
		}
	}
	o := do()
	if known && o.Code == KeyInUse {
		return o // a different request reuses the number and key; keep the first reply
	}
	if o.Code == SlotPassed {
		return o // not final: the frontend retries with the current slot and the same number
	}
	t.beforeSessionChange(s)
	q.key = strings.Clone(q.key)
	rs.put(reply{request: q, code: o.Code, released: o.Released}, int(t.settings.GetMaxRepliesPerSession()))
	return o
}

// replay returns the outcome of a retried request, or false if it must be executed again.
func (t *Table) replay(s *grant.Session, p reply) (Outcome, bool) {
	switch {
	case p.code == Renewed:
		return Outcome{Code: Renewed, TTL: s.TTL(), Deadline: s.Deadline()}, true
	case p.code == KeySpent, p.code == Broken:
		return t.unlessBroken(p.key, p.code), true
	case (p.op == opAcquire || p.op == opClaimTask) && (p.code == Granted || p.code == Waiting):
		// The current state of the key decides. If the claim was revoked without spending the key,
		// the request had no effect.
		return Outcome{}, false
	default:
		return Outcome{Code: p.code, Released: p.released}, true
	}
}
