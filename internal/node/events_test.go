package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// All nodes report the same events with the same IDs.
func TestReaderResumesOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		f := c.Followers()
		first, err := f[0].Events(t.Context(), nil, onLock("db"))
		if err != nil {
			t.Fatal(err)
		}
		for i := range 5 {
			MustAcquire(t, f[1], AcquireCmd("db", fmt.Sprint("k", i), 0), locktable.Granted)
			MustAcquire(t, f[1], AcquireCmd("other", fmt.Sprint("o", i), 0), locktable.Granted)
			MustRelease(t, f[1], "db", fmt.Sprint("k", i))
			MustRelease(t, f[1], "other", fmt.Sprint("o", i))
		}
		read := func(e *node.Events, n int) (kinds []locktable.EventKind) {
			for len(kinds) < n {
				got, err := e.Next(t.Context(), 3, time.Second)
				if err != nil || len(got) == 0 {
					t.Fatal(kinds, err)
				}
				for _, g := range got {
					kinds = append(kinds, g.Kind)
				}
			}
			return kinds
		}
		before := read(first, 4)
		at := first.At()
		second, err := f[1].Events(t.Context(), &at, onLock("db"))
		if err != nil {
			t.Fatal(err)
		}
		after := read(second, 10-len(before))
		for i, k := range append(before, after...) {
			if want := []locktable.EventKind{locktable.EventGranted, locktable.EventReleased}[i%2]; k != want {
				t.Errorf("event %d is of kind %d, not %d", i, k, want)
			}
		}
		if got, err := second.Next(t.Context(), 3, time.Second); len(got) != 0 || err != nil {
			t.Errorf("got %d more, %v", len(got), err)
		}
		// An ID beyond the end of the log.
		far := node.EventID{Index: at.Index + 1_000_000}
		lost, err := f[1].Events(t.Context(), &far, onLock("db"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := lost.Next(t.Context(), 3, time.Second); !errors.Is(err, node.ErrMissed) {
			t.Errorf("an id of another log: %v", err)
		}
	})
}

func TestNextEndsOnTimeoutCancelAndShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		f := c.Followers()
		r, err := f[0].Events(t.Context(), nil, onLock("db"))
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		if got, err := r.Next(t.Context(), 1, 10*time.Second); len(got) != 0 || err != nil || time.Since(start) != 10*time.Second {
			t.Errorf("got %d events, %v, after %v", len(got), err, time.Since(start))
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := r.Next(ctx, 1, time.Second); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		result := make(chan error, 1)
		go func() {
			_, err := r.Next(t.Context(), 1, time.Hour)
			result <- err
		}()
		synctest.Wait()
		f[0].StopWaiting()
		if err := <-result; !errors.Is(err, node.ErrStopping) {
			t.Error(err)
		}
	})
}

func onLock(name string) func(*locktable.Event) bool {
	return func(e *locktable.Event) bool { return e.Lock == name }
}
