package v1

import (
	"cmp"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// By default, a read sees everything that any node has acknowledged before. With consistency=stale, a node answers from its own table, even
// if it reaches no other node, and says how old that may be.

// staleness says what a stale answer has in it.
type staleness struct {
	index uint64        // the newest log entry
	age   time.Duration // everything that was acknowledged this long ago, or earlier
}

const consistencyParam = "consistency"

// wantsStale reads the query of GET /v1/locks/{name}, where other parameters mean nothing.
func wantsStale(c *call) (bool, error) {
	if c.R.URL.RawQuery == "" {
		return false, nil
	}
	stale := false
	err := readQuery(c, params{consistencyParam: asChoice(&stale, "stale", "linearizable"), otherParams: nil})
	return stale, err
}

// A node that was cut off for this long cannot tell whether a token was revoked.
const maxTokenStaleness = time.Second

// checkStale refuses a stale read if the token of the caller may have been revoked without this node knowing it.
func (s *Frontend) checkStale(c *call) error {
	if s.svc.IdentityOf(c.Caller()) == "" {
		return nil
	}
	var old time.Duration
	s.backend.ReadStale(func(_ *locktable.Table, _ uint64, age time.Duration) { old = age })
	if old > maxTokenStaleness {
		return apierr.New(apierr.CodeUnavailable, "This node has lost contact with the leader, so it cannot confirm that your access token is still valid. Retry on another node.")
	}
	return nil
}

// read calls f with the table: with all that was acknowledged before or, for a stale read, as this node has it. Then it returns how old that is.
func (s *Frontend) read(c *call, stale bool, f func(t *locktable.Table, now locktable.Time)) (*staleness, error) {
	if !stale {
		return nil, s.svc.Read(c, f)
	}
	if err := s.checkStale(c); err != nil {
		return nil, err
	}
	var st *staleness
	s.backend.ReadStale(func(t *locktable.Table, index uint64, age time.Duration) {
		f(t, t.Now())
		st = &staleness{index, age}
	})
	if st == nil {
		return nil, errNotJoined
	}
	return st, nil
}

// readLock is read for one lock, whose name it checks.
func (s *Frontend) readLock(c *call, name string, stale bool, f func(t *locktable.Table, now locktable.Time)) (*staleness, error) {
	var wrong error
	st, err := s.read(c, stale, func(t *locktable.Table, now locktable.Time) {
		if wrong = service.NameRule(t.Settings(), name); wrong == nil {
			f(t, now)
		}
	})
	return st, cmp.Or(err, wrong, s.svc.Require(c.Caller(), acl.Read, name)) // the right may have been revoked meanwhile
}

// appendStaleness marks an answer as stale, unless st is nil; a comma comes first.
func appendStaleness(b []byte, st *staleness) []byte {
	if st == nil {
		return b
	}
	b = appendNumber(b, `,"consistency":"stale","applied_index":`, st.index)
	return appendMillisUp(b, `,"age":`, st.age)
}
