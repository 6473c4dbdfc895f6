package journal

import "strings"

// NameFilter selects the events of one lock name, or of all names with a prefix.
type NameFilter struct {
	Name   string
	Prefix bool
}

var allNames = NameFilter{Prefix: true}

func (f NameFilter) matches(name string) bool {
	return name == f.Name || f.Prefix && strings.HasPrefix(name, f.Name)
}

// subscribers indexes the waiting readers by their filter, so that an event wakes only those that
// it matches. It is guarded by Journal.mu.
type subscribers struct {
	byFilter      map[NameFilter]*subscription
	prefixLengths map[int]int // number of prefix filters with each length
}

// subscription is shared by all readers that wait with the same filter.
type subscription struct {
	filter      NameFilter
	readers     int
	woken       chan struct{} // closed on the first matching event
	resumeAfter ID            // the ID just before that event
}

func (s *subscribers) join(filter NameFilter) *subscription {
	sub := s.byFilter[filter]
	if sub == nil {
		if s.byFilter == nil {
			s.byFilter, s.prefixLengths = make(map[NameFilter]*subscription), make(map[int]int)
		}
		sub = &subscription{filter: filter, woken: make(chan struct{})}
		s.byFilter[filter] = sub
		if filter.Prefix {
			s.prefixLengths[len(filter.Name)]++
		}
	}

	sub.readers++
	return sub
}

// leave removes one reader from sub, and reports whether sub has been woken.
func (s *subscribers) leave(sub *subscription) (woken bool) {
	if s.byFilter[sub.filter] != sub {
		return true
	}
	if sub.readers--; sub.readers == 0 {
		s.remove(sub)
	}
	return false
}

func (s *subscribers) remove(sub *subscription) {
	delete(s.byFilter, sub.filter)
	if length := len(sub.filter.Name); sub.filter.Prefix {
		if s.prefixLengths[length]--; s.prefixLengths[length] == 0 {
			delete(s.prefixLengths, length)
		}
	}
}

// wakeFor wakes the readers whose filter matches an event on the given lock name.
func (s *subscribers) wakeFor(name string, id ID) {
	before := ID{Index: id.Index, N: id.N - 1}
	s.wake(NameFilter{Name: name}, before)
	for length := range s.prefixLengths {
		if length <= len(name) {
			s.wake(NameFilter{Name: name[:length], Prefix: true}, before)
		}
	}
}

func (s *subscribers) wake(filter NameFilter, resumeAfter ID) {
	if sub := s.byFilter[filter]; sub != nil {
		s.remove(sub)
		sub.resumeAfter = resumeAfter
		close(sub.woken)
	}
}

func (s *subscribers) wakeAll() {
	for filter := range s.byFilter {
		s.wake(filter, ID{})
	}
}
