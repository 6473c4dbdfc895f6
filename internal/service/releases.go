package service

import (
	"context"
	"errors"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// WatchReleases calls heard for each hold that ends after it has returned, with the name of its lock, until stop is called. The name "" means that
// some may have been missed, so that any lock may be free: it comes each second while the server has no events. heard must be fast.
func (s *Service) WatchReleases(notify func(name string)) (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	events, err := s.backend.Events(ctx, nil, isRelease) // not in the goroutine, which may begin when the hold has ended already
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

func isRelease(e *locktable.Event) bool {
	return e.Kind == locktable.EventReleased || e.Kind == locktable.EventExpired || e.Kind == locktable.EventBroken
}

// forwardReleases returns when ctx ends or the server stops.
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
