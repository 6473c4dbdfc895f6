package service_test

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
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

// changesAfterQuorumRead is a node that applies an entry while a page waits for its turn.
type changesAfterQuorumRead struct {
	service.Backend
	change func()
}

func (b changesAfterQuorumRead) ReadStale(read func(*locktable.Table, uint64, time.Duration)) {
	b.change()
	b.Backend.ReadStale(read)
}

// The time of the quorum read says nothing about the deadlines that a later entry has set (S13).
func TestPageIsReadAtTheTimeOfAnEntryThatFollowsTheQuorumRead(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		change := func() {
			time.Sleep(time.Second)
			s.change(command.FromPoll(&command.Poll{}))
		}
		svc := service.New(changesAfterQuorumRead{s.node, change}, func() {})

		var got, want locktable.Time
		err := svc.ReadPage(s.client(), func(table *locktable.Table, now locktable.Time) { got, want = now, table.Now() })

		if err != nil || got != want {
			t.Errorf("got the time %d and %v, want %d", got, err, want)
		}
	})
}
