package diagnostics

import "slices"

// Survey collects the findings of many locks and keeps the most important ones.
type Survey struct {
	limit int
	top   []Finding
	// The number of locks examined, and of findings by kind, including those that were not kept.
	Locks int
	Count map[Kind]int
}

// NewSurvey returns a Survey that keeps up to limit findings.
func NewSurvey(limit int) *Survey { return &Survey{limit: limit, Count: make(map[Kind]int)} }

// Add adds the findings of one lock.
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

// Findings returns the retained findings, most important first.
func (s *Survey) Findings() []Finding {
	s.prune()
	return s.top
}

func (s *Survey) prune() {
	slices.SortFunc(s.top, byImportance)
	if len(s.top) > s.limit {
		clear(s.top[s.limit:])
		s.top = s.top[:s.limit]
	}
}
