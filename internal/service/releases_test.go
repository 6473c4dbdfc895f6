package service_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// withoutEvents is a backend whose events are unavailable.
type withoutEvents struct{ service.Backend }

func (withoutEvents) Events(context.Context, *node.EventID, func(*locktable.Event) bool) (*node.Events, error) {
	return nil, node.ErrUnavailable
}

// A subscriber would otherwise keep waiting for a release that has already happened.
func TestWatcherIsToldThatReleasesMayHaveBeenMissed(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		names := make(chan string, 10)
		stop := service.New(withoutEvents{s.node}, func() {}).WatchReleases(func(name string) { names <- name })
		defer stop()

		synctest.Sleep(time.Second)
		if len(names) != 1 || <-names != "" {
			t.Error("the watcher did not get one empty name")
		}
	})
}

// withMissedEvents is a backend whose readers start by having fallen behind.
type withMissedEvents struct{ service.Backend }

func (b withMissedEvents) Events(ctx context.Context, after *node.EventID, want func(*locktable.Event) bool) (*node.Events, error) {
	events, err := b.Backend.Events(ctx, after, want)
	if err == nil {
		events.MarkMissed()
	}
	return events, err
}

func TestWatcherIsToldAtOnceThatItHasFallenBehind(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		names := make(chan string, 10)
		stop := service.New(withMissedEvents{s.node}, func() {}).WatchReleases(func(name string) { names <- name })
		defer stop()

		synctest.Wait()
		if len(names) != 1 || <-names != "" {
			t.Error("the watcher did not get one empty name")
		}
	})
}

func TestWatcherIsToldOfAnExpiry(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		names := make(chan string, 10)
		stop := s.svc.WatchReleases(func(name string) { names <- name })
		defer stop()

		s.dial().expect("take db 1", "ok")
		time.Sleep(2 * time.Second)
		if len(names) != 1 || <-names != "db" {
			t.Error("the watcher did not get the name of the lock once")
		}
	})
}
