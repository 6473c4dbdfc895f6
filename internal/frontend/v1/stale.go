package v1

import (
	"cmp"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// Reads are linearizable by default. With consistency=stale, a node responds from its own lock
// table, even if it is partitioned, and reports how old that may be.

// staleness describes the state behind a stale read.
type staleness struct {
	index uint64        // the last applied Raft log entry
	age   time.Duration // all writes acknowledged at least this long ago are included
}

const consistencyParam = "consistency"

// wantsStale reads the consistency parameter, and ignores all others.
func wantsStale(c *call) (bool, error) {
	if c.R.URL.RawQuery == "" {
		return false, nil
	}
	stale := false
	err := readQuery(c, params{consistencyParam: asChoice(&stale, "stale", "linearizable"), otherParams: nil})
	return stale, err
}

// maxTokenStaleness is how long a partitioned node still trusts its view of the access tokens.
const maxTokenStaleness = time.Second

// checkStale rejects a stale read if the caller's access token may have been revoked without this
// node knowing.
func (s *Frontend) checkStale(c *call) error {
	if s.svc.IdentityOf(c.Caller()) == "" {
		return nil
	}
	var old time.Duration
	s.backend.ReadStale(func(_ *locktable.Table, _ uint64, age time.Duration) { old = age })
	if old > maxTokenStaleness {
		return apierr.New(apierr.CodeUnavailable, "This node has lost contact with the leader or a quorum, so it cannot confirm that your access token is still valid. Retry on another node.")
	}
	return nil
}

// read performs a linearizable or a stale read. The result is nil for a linearizable one.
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

// readLock is like read for one lock, and validates the lock's name.
func (s *Frontend) readLock(c *call, name string, stale bool, f func(t *locktable.Table, now locktable.Time)) (*staleness, error) {
	var wrong error
	st, err := s.read(c, stale, func(t *locktable.Table, now locktable.Time) {
		if wrong = service.NameRule(t.Settings(), name); wrong == nil {
			f(t, now)
		}
	})
	return st, cmp.Or(err, wrong, s.svc.Require(c.Caller(), acl.Read, name)) // the permission may have been revoked meanwhile
}

// appendStaleness marks a response as stale, unless st is nil.
func appendStaleness(b []byte, st *staleness) []byte {
	if st == nil {
		return b
	}
	b = appendNumber(b, `,"consistency":"stale","applied_index":`, st.index)
	return appendMillisUp(b, `,"age":`, st.age)
}
