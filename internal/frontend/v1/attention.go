package v1

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

const (
	defaultFindings = 20
	maxFindings     = 200
	// A survey scans every lock, so requests share it until it is surveyAge old and surveyShare
	// times its own duration has passed. Surveys therefore use at most a twentieth of one core.
	surveyAge   = time.Second
	surveyShare = 20
)

// attention caches the latest survey.
type attention struct {
	mu     sync.Mutex // held during a survey, so that only one runs at a time
	survey *survey
}

// survey holds the diagnostic findings from one scan of this node's locks.
type survey struct {
	findings  []diagnostics.Finding
	counts    map[diagnostics.Kind]int
	rows      []diagnostics.Row               // the findings, reduced to one row per problem
	truncated []string                        // the groups that are incomplete in rows
	deadlocks map[string]*diagnostics.Finding // probable ones, by lock
	locks     int
	at        time.Time
	took      time.Duration
	stale     *staleness
	own       map[string]*survey // for callers that may not read all locks, by identity
}

func (v *survey) fresh(now time.Time) bool {
	return v != nil && now.Sub(v.at) < max(surveyAge, surveyShare*v.took)
}

// showAttention handles GET /v1/attention. It reads local state, so it works without a leader.
func (s *Frontend) showAttention(c *call) error {
	limit := defaultFindings
	if err := readQuery(c, params{"limit": asNumber(&limit, 1, maxFindings)}); err != nil {
		return err
	}
	if err := s.checkStale(c); err != nil {
		return err
	}
	v, err := s.visibleSurvey(c)
	if err != nil {
		return err
	}
	v = s.withTaskFindings(c, v)
	found := v.findings[:min(limit, len(v.findings))]
	b := appendList(c.Buf[:0], `{"findings":`, found, func(b []byte, f *diagnostics.Finding) []byte { return appendFinding(b, f, true) })
	before := `,"counts":{`
	for _, kind := range slices.Concat(diagnostics.Kinds, diagnostics.TaskKinds) {
		b = appendNumber(appendString(b, before, string(kind)), ":", v.counts[kind])
		before = ","
	}
	b = appendNumber(b, `},"locks":`, v.locks)
	b = appendTime(b, `,"looked_at":`, v.at)
	c.Buf = append(appendStaleness(b, v.stale), '}')
	return c.JSON(http.StatusOK)
}

// visible returns the findings that mention only locks the caller may read.
func (s *Frontend) visible(c *call, found []diagnostics.Finding) []diagnostics.Finding {
	if len(found) == 0 {
		return nil // the common case
	}
	canRead := s.svc.CanRead(c.Caller())
	return slices.DeleteFunc(slices.Clone(found), func(f diagnostics.Finding) bool {
		return !canRead(f.Lock) || slices.ContainsFunc(f.Others, func(name string) bool { return !canRead(name) })
	})
}

// visibleSurvey returns the survey for the caller. A caller that may not read all locks gets its
// own survey, cached along with the shared one. Filtering the shared survey would not do, because
// findings about other locks could crowd out the caller's.
func (s *Frontend) visibleSurvey(c *call) (*survey, error) {
	v, err := s.currentSurvey()
	if err != nil || s.readsAll(c) {
		return v, err
	}
	s.attention.mu.Lock()
	defer s.attention.mu.Unlock()
	who := s.svc.IdentityOf(c.Caller())
	if own := v.own[who]; own != nil {
		return own, nil
	}
	began := time.Now()
	own, err := s.newSurvey(func(t *locktable.Table, after string) []locktable.LockInfo {
		return s.page(c, t, "", after, listStep, diagnostics.MaxHolders)
	},
		func(found []diagnostics.Finding) []diagnostics.Finding { return s.visible(c, found) })
	if err != nil {
		return nil, err
	}
	own.at = began
	v.own[who] = own
	v.took += time.Since(began)
	return own, nil
}

func (s *Frontend) readsAll(c *call) bool { return s.svc.Require(c.Caller(), acl.Read, "") == nil }

// withDeadlock adds to the findings of a lock the probable deadlock that it is part of, which only a
// survey can find.
func (s *Frontend) withDeadlock(c *call, name string, found []diagnostics.Finding) []diagnostics.Finding {
	if !diagnostics.HasLongHold(found) {
		return found
	}
	v, err := s.visibleSurvey(c)
	if err != nil || v.deadlocks[name] == nil {
		return found
	}
	diagnostics.BlameDeadlocks(found, v.deadlocks)
	return append([]diagnostics.Finding{*v.deadlocks[name]}, found...)
}

// appendFinding appends one finding, including the lock's name if named is set.
func appendFinding(b []byte, f *diagnostics.Finding, named bool) []byte {
	b = appendString(b, `{"kind":`, string(f.Kind))
	if named {
		b = appendString(b, `,"lock":`, f.Lock)
	}
	if f.IsTask() {
		b = append(b, `,"task":true`...)
	}
	return append(appendDiagnosis(b, f), '}')
}

// appendDiagnosis appends the fields that say what is wrong and what to do.
func appendDiagnosis(b []byte, f *diagnostics.Finding) []byte {
	severity := "notice"
	if f.NeedsAction() {
		severity = "error"
	}
	b = appendString(b, `,"severity":`, severity)
	b = appendString(b, `,"title":`, f.Kind.Title())
	b = appendString(b, `,"summary":`, cmp.Or(f.Summary, f.Text))
	b = appendString(b, `,"text":`, f.Text)
	b = appendText(appendString(b, `,"advice":`, f.Advice), "last_output", f.LastOutput)
	b = append(b, `,"figures":{`...)
	for i, n := range f.Figures {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(httpserver.AppendString(b, n.Name), ':')
		b = strconv.AppendFloat(b, n.Value, 'f', -1, 64)
	}
	return append(b, '}')
}

// Attention returns the number of findings of each kind in the latest survey of the locks, and its
// rows of the table of findings, which the caller must not modify.
func (s *Frontend) Attention() (map[diagnostics.Kind]int, []diagnostics.Row, error) {
	v, err := s.currentSurvey()
	if err != nil {
		return nil, nil, err
	}
	return v.counts, v.rows, nil
}

// currentSurvey returns the latest survey, or runs a new one if it is too old.
func (s *Frontend) currentSurvey() (*survey, error) {
	s.attention.mu.Lock()
	defer s.attention.mu.Unlock()
	now := time.Now()
	if s.attention.survey.fresh(now) {
		return s.attention.survey, nil
	}
	v, err := s.newSurvey(func(t *locktable.Table, after string) []locktable.LockInfo {
		return t.Locks("", after, listStep, diagnostics.MaxHolders)
	},
		func(found []diagnostics.Finding) []diagnostics.Finding { return found })
	if err != nil {
		return nil, err
	}
	v.own = make(map[string]*survey)
	v.at, v.took = now, time.Since(now)
	s.attention.survey = v
	return v, nil
}

// newSurvey analyses the locks that next returns, one page at a time, and then the locks that had
// recent problems but are free now. It keeps the findings that pass the visible filter.
func (s *Frontend) newSurvey(next func(t *locktable.Table, after string) []locktable.LockInfo, visible func([]diagnostics.Finding) []diagnostics.Finding) (*survey, error) {
	v := &survey{}
	kept, table := diagnostics.NewSurvey(maxFindings), diagnostics.NewTriage(maxFindings)
	var waits diagnostics.WaitGraph
	recent := map[string]diagnostics.Incidents{}
	s.config.Recent.Each(func(name string, t diagnostics.Incidents) { recent[name] = t })
	seen, first := false, true
	for after, more := "", true; more; {
		s.backend.ReadStale(func(t *locktable.Table, index uint64, age time.Duration) {
			if first {
				v.stale, seen, first = &staleness{index, age}, true, false
			}
			page := next(t, after)
			more = len(page) == listStep
			for i := range page {
				l := &page[i]
				incidents := recent[l.Name]
				delete(recent, l.Name)
				found := visible(diagnostics.Analyze(l, t, &incidents, t.Now()))
				kept.Add(found)
				table.Add(found)
				waits.Add(l, found, t, t.Now())
				after = l.Name
			}
		})
		if !seen {
			return nil, errNotJoined
		}
	}
	v.locks = kept.Locks
	for name, incidents := range recent {
		found := visible(diagnostics.Analyze(&locktable.LockInfo{Name: name}, nil, &incidents, 0))
		kept.Add(found)
		table.Add(found)
	}
	deadlocks := visible(waits.Deadlocks())
	kept.Add(deadlocks)
	table.AddDeadlocks(deadlocks)
	v.findings, v.counts, v.deadlocks = kept.Findings(), kept.Count, diagnostics.ByLock(deadlocks)
	diagnostics.BlameDeadlocks(v.findings, v.deadlocks)
	v.rows, v.truncated = table.Rows()
	return v, nil
}
