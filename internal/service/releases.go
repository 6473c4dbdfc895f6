package service

import (
	"context"
	"errors"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// WatchReleases calls notify with the lock's name for every lease that is released, expires or is
// broken after WatchReleases returns, until stop is called. It omits handovers. An empty name means
// that events may have been missed, so any lock may be free; it is sent every second while events
// are unavailable. notify must not block.
func (s *Service) WatchReleases(notify func(name string)) (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	events, err := s.backend.Events(ctx, nil, isRelease) // subscribe before returning, so no release is missed

	go func() {
		for {
			if err == nil {
				forwardReleases(ctx, events, notify)
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Second):
			}
			events, err = s.backend.Events(ctx, nil, isRelease)
			notify("")
		}
	}()
	return stop
}

func isRelease(event *locktable.Event) bool {
	return event.Kind == locktable.EventReleased ||
		event.Kind == locktable.EventExpired ||
		event.Kind == locktable.EventBroken
}

// forwardReleases runs until ctx ends or the server shuts down.
func forwardReleases(ctx context.Context, events *node.Events, notify func(name string)) {
	for {
		ended, err := events.Next(ctx, releaseBatch, time.Minute)
		if errors.Is(err, node.ErrMissed) {
			notify("")
		} else if err != nil {
			return
		}
		for i := range ended {
			notify(ended[i].Lock)
		}
	}
}
