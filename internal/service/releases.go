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
func (d *Service) WatchReleases(heard func(name string)) (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	events, err := d.backend.Events(ctx, nil, isEnding) // not in the goroutine, which may begin when the hold has ended already
	go func() {
		for {
			if err == nil {
				passOnEndings(ctx, events, heard)
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Second):
			}
			events, err = d.backend.Events(ctx, nil, isEnding)
			heard("")
		}
	}()
	return stop
}

func isEnding(e *locktable.Event) bool {
	return e.Kind == locktable.EventReleased || e.Kind == locktable.EventExpired || e.Kind == locktable.EventBroken
}

// passOnEndings returns when ctx ends or the server stops.
func passOnEndings(ctx context.Context, events *node.Events, heard func(name string)) {
	for {
		ended, err := events.Next(ctx, maxEndings, time.Minute)
		if errors.Is(err, node.ErrMissed) {
			heard("")
		} else if err != nil {
			return
		}
		for i := range ended {
			heard(ended[i].Lock)
		}
	}
}
