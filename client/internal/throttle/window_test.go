package throttle

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// fixture is a window in virtual time.
type fixture struct {
	*Window
	t *testing.T
}

func inBubble(t *testing.T, test func(*testing.T, fixture)) {
	t.Helper()
	// With several processors, the race detector occasionally crashes on a bubble's timers:
	// go.dev/issue/78156.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) { test(t, fixture{NewWindow(), t}) })
}

// fill takes all free places, and returns their number.
func (w fixture) fill() (places int) {
	for w.TryEnter() {
		places++
	}
	return places
}

// enqueue starts an acquire that waits for a place, and returns its result.
func (w fixture) enqueue(maxWait time.Duration) <-chan error {
	result := make(chan error, 1)
	go func() { result <- w.Enter(w.t.Context(), maxWait) }()
	synctest.Wait()
	return result
}

// stayBusy keeps the cluster busy for the given time, and for busyMemory after that.
func (w fixture) stayBusy(d time.Duration) {
	w.NoteBusy()
	for at := time.Second; at <= d; at += time.Second {
		time.AfterFunc(at, w.NoteBusy)
	}
}

func TestAcquireThatEndsAdaptsTheWindow(t *testing.T) {
	for name, test := range map[string]struct {
		isBusy, othersWait, responded bool
		took                          time.Duration
		want                          float64
	}{
		"none waits":              {false, false, true, ms, 8},
		"others wait":             {false, true, true, ms, 9},
		"slow, but not busy":      {false, true, true, 5 * time.Second, 9},
		"failed, but not busy":    {false, true, false, ms, 9},
		"busy and quick":          {true, true, true, 200 * ms, 9},
		"busy, and none waits":    {true, false, true, 200 * ms, 8},
		"busy and not quick":      {true, true, true, 201 * ms, 8.0625},
		"busy and almost slow":    {true, true, true, 800 * ms, 8.0625},
		"busy and slow":           {true, true, true, 801 * ms, 4},
		"busy and slow, and idle": {true, false, true, 801 * ms, 4},
		"busy without a response": {true, true, false, ms, 4},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w fixture) {
				w.fill()
				w.fastest = 0
				w.size = 8
				w.fill()
				if test.isBusy {
					w.NoteBusy()
				}
				if test.othersWait {
					w.enqueue(time.Minute)
				}

				w.Leave(test.took, test.responded)
				if w.size != test.want {
					t.Errorf("the size is %v, want %v", w.size, test.want)
				}
			})
		})
	}
}

func TestOneDelayHalvesTheWindowOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.fastest = 0
		w.size = 16
		for _, want := range []float64{8, 4} {
			w.NoteBusy()
			places := w.fill()
			time.Sleep(time.Second + ms)
			for range places {
				w.Leave(time.Second, true)
			}

			if got := float64(w.fill()); got != want {
				t.Errorf("the window has %v places, want %v", got, want)
			}
			for range int(want) {
				w.Vacate()
			}
		}
	})
}

// A fixed number of callers cannot overload a cluster that responds to all of them in time.
func TestClosedLoopFailsNoAcquire(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.fastest = 0
		w.stayBusy(10 * time.Second)
		var callers sync.WaitGroup
		for range 16 {
			callers.Go(func() {
				for range 10 {
					if err := w.Enter(t.Context(), 2*time.Second); err != nil {
						t.Error(err)
						return
					}
					time.Sleep(400 * ms)
					w.Leave(400*ms, true)
				}
			})
		}
		callers.Wait()
	})
}

func TestWindowGrowsSlowlyWhileAcquiresGiveUp(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.fill()
		w.NoteBusy()
		w.enqueue(time.Second)
		w.enqueue(ms)
		time.Sleep(600 * ms)

		w.fastest = 0
		w.Leave(600*ms, true)
		if w.size != 2.25 {
			t.Errorf("the size is %v, want 2.25", w.size)
		}
	})
}

func TestWindowKeepsOnePlace(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.NoteBusy()
		for range 5 {
			w.Occupy()
			w.Leave(time.Second, false)
		}
		if got := w.fill(); got != 1 {
			t.Errorf("the window has %d places, want 1", got)
		}
	})
}

func TestHowLongAnAcquireWaits(t *testing.T) {
	const notBusy = -1
	for name, test := range map[string]struct {
		busyFor, maxWait, want time.Duration
		err                    error
	}{
		"for the grace":              {notBusy, time.Minute, 300 * ms, nil},
		"for a quarter of its time":  {notBusy, 400 * ms, 100 * ms, nil},
		"not at all without time":    {notBusy, 0, 0, nil},
		"until the overload is over": {3 * time.Second, time.Minute, 5 * time.Second, nil},
		"until its time is up":       {3 * time.Second, 4 * time.Second, 4 * time.Second, ErrHeldBack},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w fixture) {
				w.fill()
				if test.busyFor != notBusy {
					w.stayBusy(test.busyFor)
				}

				start := time.Now()
				err := w.Enter(t.Context(), test.maxWait)
				if got := time.Since(start); got != test.want || !errors.Is(err, test.err) {
					t.Errorf("got %v after %v, want %v after %v", err, got, test.err, test.want)
				}
			})
		})
	}
}

func TestAcquiresAreHeldBackWhileOthersGiveUp(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.fill()
		w.NoteBusy()
		start := time.Now()
		w.enqueue(1500 * ms)
		w.enqueue(3 * time.Second) // gives up although the cluster is not busy any more

		if err := w.Enter(t.Context(), time.Minute); err != nil || time.Since(start) != 5*time.Second {
			t.Errorf("got %v after %v, want a place two seconds after the last failure", err, time.Since(start))
		}
	})
}

func TestCancelledAcquireTakesNoPlace(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.fill()
		ctx, cancel := context.WithTimeout(t.Context(), 10*ms)
		defer cancel()
		if err := w.Enter(ctx, time.Minute); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the context's error", err)
		}

		if w.isGivingUpLocked() {
			t.Error("a cancellation at a healthy cluster counts as an overload")
		}

		w.Vacate()
		if got := w.fill(); got != 1 {
			t.Errorf("%d places are free, want 1", got)
		}
	})
}

func TestWindowFollowsItsPeakUse(t *testing.T) {
	for name, test := range map[string]struct {
		latency, pause time.Duration
		isBusy         bool
		want           int
	}{
		"not before two seconds":  {ms, 1999 * ms, false, 2},
		"with two spare places":   {ms, 2 * time.Second, false, 12},
		"with more at a distance": {149 * ms, 2 * time.Second, false, 14},
		"up to a limit":           {time.Minute, 2 * time.Second, false, 28},
		"not while busy":          {ms, 2 * time.Second, true, 2},
		"not after a long pause":  {ms, 4 * time.Second, false, 2},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w fixture) {
				w.TryEnter()
				for range 9 {
					w.Occupy()
				}
				for range 10 {
					w.Leave(test.latency, true)
				}

				time.Sleep(test.pause)
				if test.isBusy {
					w.NoteBusy()
				}
				if got := w.fill(); got != test.want {
					t.Errorf("after a peak of 10, the window has %d places, want %d", got, test.want)
				}
			})
		})
	}
}

func TestFirstResponseFromAfarAddsSparePlaces(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.TryEnter()
		w.Leave(150*ms, true)
		if got := w.fill(); got != 5 {
			t.Errorf("the window has %d places, want 5", got)
		}
	})
}

func TestNewestGoesFirstOnceTheQueueIsTooLong(t *testing.T) {
	for name, test := range map[string]struct {
		waited    time.Duration
		oneGaveUp bool
		want      []bool
	}{
		"in time":   {time.Second, true, []bool{true, false, false}},
		"only slow": {time.Second + ms, false, []bool{true, false, false}},
		"too long":  {time.Second + ms, true, []bool{false, false, true}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w fixture) {
				w.fill()
				w.NoteBusy()
				if test.oneGaveUp {
					if err := <-w.enqueue(ms); err == nil {
						t.Fatal("an acquire entered the full window")
					}
				}
				results := []<-chan error{w.enqueue(2 * time.Second), w.enqueue(time.Minute), w.enqueue(time.Minute)}
				time.Sleep(test.waited)
				w.Vacate()
				synctest.Wait()

				var admitted []bool
				for _, result := range results {
					admitted = append(admitted, len(result) > 0)
				}
				if !slices.Equal(admitted, test.want) {
					t.Errorf("admitted: %v, want %v", admitted, test.want)
				}
			})
		})
	}
}
