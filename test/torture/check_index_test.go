//go:build linux && torture

package torture

import (
	"cmp"
	"math"
	"slices"
)

// keyHistory is what the history shows about one lock key.
type keyHistory struct {
	lock, key, owner, session string
	acquires                  []*op // acquires, in the order sent
	granted                   []*op // successful acquires, in the order of their responses
	// until is the latest expiry that a response reported, or 0 if there was no grant.
	until int64
	// When a release of the lock key, or the end of its session, was first sent and first
	// acknowledged. Each is never if it did not happen.
	releaseSent, releaseAcked int64
	// unansweredRelease is when the first release without a response was sent.
	unansweredRelease int64
	uncertain         bool // an acquire got no response, or the interceptor duplicated it
}

const never = math.MaxInt64

// historyIndex groups the ops of a history by lock key, owner, session and lock.
type historyIndex struct {
	byKey    map[string]*keyHistory
	byOwner  map[string]*keyHistory
	sessions map[string]*sessionHistory
	locks    map[string][]*op // in the order sent
}

type sessionHistory struct {
	until                     int64
	releaseSent, releaseAcked int64
	ends                      []*op
}

// indexHistory builds the index of ops.
func indexHistory(ops []*op) *historyIndex {
	v := &historyIndex{byKey: map[string]*keyHistory{}, byOwner: map[string]*keyHistory{}, sessions: map[string]*sessionHistory{}, locks: map[string][]*op{}}
	ops = slices.Clone(ops)
	slices.SortFunc(ops, func(a, b *op) int { return cmp.Compare(a.Call, b.Call) })
	for _, o := range ops {
		v.session(o)
		if o.Lock != "" {
			v.locks[o.Lock] = append(v.locks[o.Lock], o)
		}
		if o.Key != "" {
			v.key(o)
		}
	}
	for _, l := range v.byKey {
		slices.SortFunc(l.granted, func(a, b *op) int { return cmp.Compare(a.Return, b.Return) })
		if s := v.sessions[l.session]; s != nil && len(l.granted) > 0 {
			l.until = max(l.until, s.until)
			l.releaseSent, l.releaseAcked = min(l.releaseSent, s.releaseSent), min(l.releaseAcked, s.releaseAcked)
		}
	}
	return v
}

func (o *op) expiry() int64 { return o.Call + int64(o.Expires*1e9) }

func (v *historyIndex) session(o *op) {
	if o.Session == "" {
		return
	}
	s := v.sessions[o.Session]
	if s == nil {
		s = &sessionHistory{releaseSent: never, releaseAcked: never}
		v.sessions[o.Session] = s
	}
	switch {
	case o.Kind == endSession:
		s.ends = append(s.ends, o)
		if o.outcome() != failed {
			s.releaseSent = min(s.releaseSent, o.Call)
		}
		if o.outcome() == done {
			s.releaseAcked = min(s.releaseAcked, o.Return)
		}
	case o.outcome() == done && o.Expires > 0:
		s.until = max(s.until, o.expiry())
	}
}

func (v *historyIndex) key(o *op) {
	l := v.byKey[o.Key]
	if l == nil {
		l = &keyHistory{lock: o.Lock, key: o.Key, owner: o.Owner, session: o.Session, releaseSent: never, releaseAcked: never, unansweredRelease: never}
		v.byKey[o.Key], v.byOwner[o.Owner] = l, l
	}
	switch f := o.outcome(); {
	case o.Kind == acquire:
		l.acquires = append(l.acquires, o)
		l.uncertain = l.uncertain || f == unknown || o.Replay
		if f == done {
			l.granted = append(l.granted, o)
		}
	case o.Kind == release && f != failed:
		l.releaseSent = min(l.releaseSent, o.Call)
		if f == done {
			l.releaseAcked = min(l.releaseAcked, o.Return)
		} else {
			l.unansweredRelease = min(l.unansweredRelease, o.Call)
		}
	}
	if o.outcome() == done && o.Expires > 0 {
		l.until = max(l.until, o.expiry())
	}
}

// token returns the fencing token of the first acknowledged grant, or 0.
func (l *keyHistory) token() uint64 {
	if len(l.granted) == 0 {
		return 0
	}
	return l.granted[0].Token
}

// end returns the time until which no other client may hold the lock: the lease's expiry, or the
// moment at which the client started to release it.
func (l *keyHistory) end() int64 { return min(l.until, l.releaseSent) }
