package v1

import (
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
	// A survey looks at every lock, so all requests share it until it is this old, and until surveyShare times its duration has passed: so
	// surveys never take more than a twentieth of one core.
	surveyAge   = time.Second
	surveyShare = 20
	// How many past holds of a lock decide what is usual.
	usualHolds = 32
)

// attention is the newest survey of all locks.
type attention struct {
	mu     sync.Mutex // held while a survey is made, which only one request does at a time
	survey *survey
}

// survey is the result of one look at all locks of this node.
type survey struct {
	findings []diagnostics.Finding
	counts   map[diagnostics.Kind]int
	locks    int
	at       time.Time
	took     time.Duration
	stale    *staleness
	own      map[string]*survey // of tokens that may not look at all locks, by their identity
}

func (v *survey) fresh(now time.Time) bool {
	return v != nil && now.Sub(v.at) < max(surveyAge, surveyShare*v.took)
}

// showAttention answers GET /v1/attention. It reads what this node has, so it also answers while the cluster has no leader.
func (s *Frontend) showAttention(c *call) error {
	limit := defaultFindings
	if err := readQuery(c, params{"limit": asNumber(&limit, 1, maxFindings)}); err != nil {
		return err
	}
	if err := s.checkStale(c); err != nil {
		return err
	}
	v, err := s.currentSurvey()
	if err != nil {
		return err
	}
	if v, err = s.visibleSurvey(c, v); err != nil {
		return err
	}
	found := v.findings[:min(limit, len(v.findings))]
	b := appendList(c.Buf[:0], `{"findings":`, found, func(b []byte, f *diagnostics.Finding) []byte { return appendFinding(b, f, true) })
	before := `,"counts":{`
	for _, kind := range diagnostics.Kinds {
		b = appendNumber(appendString(b, before, string(kind)), ":", v.counts[kind])
		before = ","
	}
	b = appendNumber(b, `},"locks":`, v.locks)
	b = appendTime(b, `,"looked_at":`, v.at)
	c.Buf = append(appendStaleness(b, v.stale), '}')
	return c.JSON(http.StatusOK)
}

// visible returns the findings that name only locks at which the caller may look.
func (s *Frontend) visible(c *call, found []diagnostics.Finding) []diagnostics.Finding {
	if len(found) == 0 {
		return nil // as with most locks
	}
	canRead := s.svc.CanRead(c.Caller())
	return slices.DeleteFunc(slices.Clone(found), func(f diagnostics.Finding) bool {
		return !canRead(f.Lock) || slices.ContainsFunc(f.Others, func(name string) bool { return !canRead(name) })
	})
}

// visibleSurvey returns what the caller may see of a survey. A caller that may not look at all locks gets a survey of its own, once for each shared one:
// the findings about the locks of others would leave no room for its own.
func (s *Frontend) visibleSurvey(c *call, v *survey) (*survey, error) {
	if s.svc.Require(c.Caller(), acl.Read, "") == nil {
		return v, nil
	}
	s.attention.mu.Lock()
	defer s.attention.mu.Unlock()
	who := s.svc.IdentityOf(c.Caller())
	if own := v.own[who]; own != nil {
		return own, nil
	}
	began := time.Now()
	own, err := s.newSurvey(func(t *locktable.Table, after string) []locktable.LockInfo {
		return s.page(c, t, "", after, listStep, 1)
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

// appendFinding appends one finding, with the name of its lock if the answer is about several.
func appendFinding(b []byte, f *diagnostics.Finding, named bool) []byte {
	b = appendString(b, `{"kind":`, string(f.Kind))
	if named {
		b = appendString(b, `,"lock":`, f.Lock)
	}
	b = appendString(b, `,"text":`, f.Text)
	b = appendString(b, `,"advice":`, f.Advice)
	b = append(b, `,"figures":{`...)
	for i, n := range f.Figures {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(httpserver.AppendString(b, n.Name), ':')
		b = strconv.AppendFloat(b, n.Value, 'f', -1, 64)
	}
	return append(b, "}}"...)
}

// Attention returns how many locks need attention, by kind, as of the newest survey.
func (s *Frontend) Attention() (map[diagnostics.Kind]int, error) {
	v, err := s.currentSurvey()
	if err != nil {
		return nil, err
	}
	return v.counts, nil
}

// currentSurvey returns the newest survey, and makes one if that is too old.
func (s *Frontend) currentSurvey() (*survey, error) {
	s.attention.mu.Lock()
	defer s.attention.mu.Unlock()
	now := time.Now()
	if s.attention.survey.fresh(now) {
		return s.attention.survey, nil
	}
	v, err := s.newSurvey(func(t *locktable.Table, after string) []locktable.LockInfo { return t.Locks("", after, listStep, 1) },
		func(found []diagnostics.Finding) []diagnostics.Finding { return found })
	if err != nil {
		return nil, err
	}
	v.own = make(map[string]*survey)
	v.at, v.took = now, time.Since(now)
	s.attention.survey = v
	return v, nil
}

// newSurvey looks at the locks of all pages, in short steps, and at locks that had trouble and are free now. Only what visible leaves of the findings
// counts.
func (s *Frontend) newSurvey(next func(t *locktable.Table, after string) []locktable.LockInfo, visible func([]diagnostics.Finding) []diagnostics.Finding) (*survey, error) {
	v := &survey{}
	kept := diagnostics.NewSurvey(maxFindings)
	recent := map[string]diagnostics.Trouble{}
	s.config.Recent.Each(func(name string, t diagnostics.Trouble) { recent[name] = t })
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
				trouble := recent[l.Name]
				delete(recent, l.Name)
				kept.Add(visible(diagnostics.Analyze(l, t.History(l.Name, usualHolds), &trouble, t.Now())))
				after = l.Name
			}
		})
		if !seen {
			return nil, errNotJoined
		}
	}
	v.locks = kept.Locks
	for name, trouble := range recent {
		kept.Add(visible(diagnostics.Analyze(&locktable.LockInfo{Name: name}, nil, &trouble, 0)))
	}
	v.findings, v.counts = kept.Findings(), kept.Count
	return v, nil
}
