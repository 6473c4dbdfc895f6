package diagnostics

import (
	"cmp"
	"slices"
	"strings"
)

// Survey gathers the findings of many locks and keeps those that matter most.
type Survey struct {
	limit int
	top   []Finding
	// Locks that were looked at, and the findings of each kind, those included that are not kept.
	Locks int
	Count map[Kind]int
}

// NewSurvey returns a Survey that keeps up to limit findings.
func NewSurvey(limit int) *Survey { return &Survey{limit: limit, Count: make(map[Kind]int)} }

// Add adds the findings about one more lock.
func (s *Survey) Add(found []Finding) {
	s.Locks++
	for i := range found {
		s.Count[found[i].Kind]++
	}
	s.top = append(s.top, found...)
	if len(s.top) > 4*s.limit {
		s.prune()
	}
}

// Findings returns what was kept, the most important first.
func (s *Survey) Findings() []Finding {
	s.prune()
	return s.top
}

func (s *Survey) prune() {
	slices.SortFunc(s.top, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(b.Weight, a.Weight), strings.Compare(a.Lock, b.Lock), strings.Compare(string(a.Kind), string(b.Kind)))
	})
	if len(s.top) > s.limit {
		clear(s.top[s.limit:])
		s.top = s.top[:s.limit]
	}
}
