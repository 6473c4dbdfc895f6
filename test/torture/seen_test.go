//go:build linux && torture

package torture

import "fmt"

// seen is what a run has seen.
type seen struct {
	ops, unanswered, retried, replays        int
	grants, expiries, queueGrants, sameGrant int
	reads, waits, renewals                   int
	elections, faults, kinds                 int
	written, late                            int
}

// take counts what is in a history so far.
func take(h *history, load *workload) *seen {
	ops := h.soFar()
	s := &seen{ops: len(ops)}
	s.written, s.late = load.fence.counts()
	known := study(ops)
	for _, o := range ops {
		switch f := o.fate(); {
		case o.Replay:
			s.replays++
		case f == unknown:
			s.unanswered++
		case o.Kind == read && f == done:
			s.reads++
		case o.Kind == acquire && o.Wait > 0:
			s.waits++
			if f == done && o.Waited > 0 {
				s.queueGrants++
			}
		case o.Kind == renew && f == done:
			s.renewals++
		}
	}
	for _, l := range known.byKey {
		if len(l.granted) > 0 {
			s.grants++
			s.sameGrant += len(l.granted) - 1
		}
		if len(l.asked) > 1 {
			s.retried++
		}
		if expired(l, known.locks[l.lock]) {
			s.expiries++
		}
	}
	return s
}

// expired tells whether a hold that was granted certainly ended by itself: somebody else was granted the lock later, although
// nobody had given it up.
func expired(l *life, ops []*op) bool {
	if len(l.granted) == 0 || l.leaving != never {
		return false
	}
	for _, o := range ops {
		if o.Kind == acquire && o.fate() == done && o.Token > l.token() {
			return true
		}
	}
	return false
}

func (s *seen) String() string {
	return fmt.Sprintf(`%d requests (%d not answered, %d replayed), %d keys asked for more than once
%d grants, %d answered with the same grant again, %d from the queue (of %d waits), %d expiries, %d renewals, %d reads
%d writes taken by the resource, %d late ones refused
%d elections, %d faults of %d kinds with effect`,
		s.ops, s.unanswered, s.replays, s.retried,
		s.grants, s.sameGrant, s.queueGrants, s.waits, s.expiries, s.renewals, s.reads,
		s.written, s.late, s.elections, s.faults, s.kinds)
}

// least is what a run must have seen of something.
type least struct {
	what      string
	have      int
	perMinute float64
}

// tooFew says of what a run of so many minutes has seen less.
func tooFew(minutes float64, all ...least) (few []string) {
	for _, l := range all {
		if want := int(l.perMinute * minutes); l.have < want {
			few = append(few, fmt.Sprintf("%d %s, not %d", l.have, l.what, want))
		}
	}
	return few
}

// tooLittle says what a run of so many minutes ought to have seen more of.
func (s *seen) tooLittle(minutes float64) []string {
	return tooFew(minutes, []least{
		{"requests", s.ops, 2000},
		{"elections", s.elections, 4},
		{"expiries", s.expiries, 20},
		{"grants from the queue", s.queueGrants, 40},
		{"requests without an answer", s.unanswered, 20},
		{"repetitions answered with the same grant", s.sameGrant, 20},
		{"replayed requests", s.replays, 10},
		{"late writes refused", s.late, 1},
		{"effective faults", s.faults, 27},
	}...)
}
