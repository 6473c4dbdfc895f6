package service_test

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// haltsAfterQuorumRead is a node that stops serving while a page waits for its turn.
type haltsAfterQuorumRead struct{ service.Backend }

func (haltsAfterQuorumRead) ReadStale(func(*locktable.Table, uint64, time.Duration)) {}

func TestPageOfAHaltedNodeIsAnErrorInsteadOfEmpty(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		svc := service.New(haltsAfterQuorumRead{s.node}, func() {})

		err := svc.ReadPage(s.client(), func(*locktable.Table, locktable.Time) {})

		if err == nil || apierr.From(err).Code != apierr.CodeUnavailable {
			t.Errorf("got %v, want the code %q", err, apierr.CodeUnavailable)
		}
	})
}
