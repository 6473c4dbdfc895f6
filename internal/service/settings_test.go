package service_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// withoutQuorum is a node that has only its own table, which has the given age.
type withoutQuorum struct {
	service.Backend
	age time.Duration
}

// noTable is the age of a node that is still starting.
const noTable = -1

func (*withoutQuorum) Read(context.Context, func(*locktable.Table, locktable.Time)) error {
	return node.ErrUnavailable
}

func (b *withoutQuorum) ReadStale(f func(*locktable.Table, uint64, time.Duration)) {
	if b.age != noTable {
		b.Backend.ReadStale(func(t *locktable.Table, index uint64, _ time.Duration) { f(t, index, b.age) })
	}
}

func TestDefaultTTLNeedsAQuorumOnlyIfTheOwnTableIsOld(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		b, c := &withoutQuorum{Backend: s.node}, s.client()
		svc := service.New(b, func() {})
		for _, step := range []struct {
			what  string
			age   time.Duration
			local bool
		}{
			{"starting", noTable, false},
			{"restored, but not yet confirmed by a leader", math.MaxInt64, false},
			{"partitioned for less than a second", 900 * time.Millisecond, true},
			{"partitioned for a second, although the cache is newer", time.Second, false},
			{"reconnected", 0, true},
		} {
			b.age = step.age
			ttl, err := svc.DefaultTTL(c)
			if step.local && (err != nil || ttl != 30*time.Second) {
				t.Errorf("%s: got %v, %v, want 30s", step.what, ttl, err)
			}
			if !step.local && (err == nil || apierr.From(err).Code != apierr.CodeUnavailable) {
				t.Errorf("%s: got %v, %v, want the error of the quorum read", step.what, ttl, err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// A stale read checks its name too, and must work without a quorum.
func TestNameCheckNeedsAQuorumOnlyToRejectByOldSettings(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		c := s.client()
		if err := s.svc.CheckName(c, "db"); err != nil {
			t.Fatal(err)
		}
		s.node.readsFail.Store(true)
		tooLong := strings.Repeat("x", 600)

		if err := s.svc.CheckName(c, tooLong); codeOf(err) != apierr.CodeInvalidName {
			t.Errorf("a long name with fresh settings: got %v, want invalid_name", err)
		}
		time.Sleep(2 * time.Second)
		if err := s.svc.CheckName(c, "db"); err != nil {
			t.Errorf("a valid name with old settings: %v", err)
		}
		if err := s.svc.CheckName(c, tooLong); codeOf(err) != apierr.CodeUnavailable {
			t.Errorf("a long name with old settings: got %v, want unavailable", err)
		}
	})
}
