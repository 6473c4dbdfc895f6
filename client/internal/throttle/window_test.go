package throttle

import (
	"context"
	"errors"
	"math"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

const unlimited = time.Duration(math.MaxInt64)

// fixture is a window in virtual time.
type fixture struct {
	*Window
	t *testing.T
}

func inBubble(t *testing.T, test func(t *testing.T, w fixture)) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // go.dev/issue/78156

	synctest.Test(t, func(t *testing.T) {
		start := time.Now().Add(-time.Minute)
		test(t, fixture{NewWindow(func() time.Duration { return time.Since(start) }), t})
	})
}

// take returns count permits, which must be available at once.
func (w fixture) take(count int) (permits []*Permit) {
	w.t.Helper()
	for range count {
		permit, err := w.Admit(w.t.Context(), 0, 0)
		if err != nil {
			w.t.Fatalf("got %v after %d permits, want %d", err, len(permits), count)
		}
		permits = append(permits, permit)
	}
	return permits
}

// congest makes the client congested, with a full window of 20.
func (w fixture) congest() []*Permit {
	permits := w.take(20)
	w.NoteBusy()
	return permits
}

// enqueue starts an acquire that must wait. The channel receives its permit.
func (w fixture) enqueue() <-chan *Permit {
	w.t.Helper()
	admitted := make(chan *Permit, 1)
	go func() {
		permit, _ := w.Admit(w.t.Context(), unlimited, unlimited)
		admitted <- permit
	}()

	if isAdmitted(admitted) {
		w.t.Fatal("an acquire was admitted, want a full window")
	}
	return admitted
}

func isAdmitted(acquire <-chan *Permit) bool {
	synctest.Wait()
	return len(acquire) > 0
}

func (w fixture) wantSize(want float64) {
	w.t.Helper()
	if math.Abs(w.size-want) > 1e-9 {
		w.t.Errorf("the size is %v, want %v", w.size, want)
	}
}

func wantElapsed(t *testing.T, start time.Time, want time.Duration) {
	t.Helper()
	if got := time.Since(start); got != want {
		t.Errorf("it took %v, want %v", got, want)
	}
}

func TestWindowNeedsARecentBusyResponse(t *testing.T) {
	inBubble(t, func(_ *testing.T, w fixture) {
		w.take(100)

		w.NoteBusy()
		time.Sleep(5 * time.Second)
		w.take(100)
	})
}

func TestFirstBusyResponseSetsTheWindow(t *testing.T) {
	for name, test := range map[string]struct {
		inFlight, room     int
		filling, congested bool
	}{
		"half of the initial size":   {inFlight: 4, room: 4},
		"more than half":             {inFlight: 5, room: 3, filling: true},
		"the initial size":           {inFlight: 8, filling: true},
		"more than the initial size": {inFlight: 9, filling: true, congested: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w fixture) {
				w.take(test.inFlight)
				if w.IsFilling() {
					t.Error("the window is filling before it applies")
				}

				w.NoteBusy()
				if got := w.IsFilling(); got != test.filling {
					t.Errorf("IsFilling() = %v", got)
				}
				if got := w.IsCongested(); got != test.congested {
					t.Errorf("IsCongested() = %v", got)
				}
				w.take(test.room)
				w.enqueue()
			})
		})
	}
}

func TestOneBusyResponseHoldsAcquiresBackForASecond(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.NoteBusy()
		w.take(initialSize)

		start := time.Now()
		<-w.enqueue()
		wantElapsed(t, start, time.Second)
	})
}

func TestSecondBusyResponseConfirmsTheOverload(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.NoteBusy()
		w.take(initialSize)
		waiter := w.enqueue()
		time.Sleep(confirmTimeout / 2)

		start := time.Now()
		w.NoteBusy()
		w.enqueue()
		<-waiter
		wantElapsed(t, start, 5*time.Second)
		if w.IsCongested() {
			t.Error("the client is still congested")
		}
	})
}

func TestEachPermitAdmitsTheOldestWaiter(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		permit := w.congest()[0]
		first := w.enqueue()
		second := w.enqueue()

		permit.Release(false)
		permit.Release(false) // has no effect
		if !isAdmitted(first) {
			t.Error("the first waiter was not admitted")
		}
		if isAdmitted(second) {
			t.Error("the second waiter was admitted")
		}
	})
}

func TestSizeFollowsTheDelay(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		took, poll, fastest           time.Duration
		notBusy, noResponse, noWaiter bool
		want                          float64 // starting from 20
	}{
		"a short delay":                    {took: 99 * ms, want: 21},
		"a short delay without a waiter":   {took: 99 * ms, noWaiter: true, want: 20},
		"a short delay without a response": {took: 99 * ms, noResponse: true, want: 20},
		"the shortest moderate delay":      {took: 100 * ms, want: 20.025},
		"the longest moderate delay":       {took: 499 * ms, want: 20.025},
		"a long delay":                     {took: 700 * ms, want: 10},
		"twice that delay":                 {took: 1400 * ms, want: 5},
		"an extreme delay":                 {took: 4900 * ms, want: 2},
		"a long silence":                   {took: 700 * ms, notBusy: true, noResponse: true, want: 10},
		"a slow disk":                      {took: 700 * ms, notBusy: true, want: 21},
		"a long poll":                      {took: 700 * ms, poll: 650 * ms, want: 21},
		"a distant server":                 {took: 700 * ms, fastest: 650 * ms, want: 21},
		"an overload from the start":       {took: 1700 * ms, fastest: 1700 * ms, want: 10},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(_ *testing.T, w fixture) {
				earlier := w.take(1)[0]
				time.Sleep(test.fastest)
				earlier.Release(true)

				permit := w.congest()[0]
				permit.NoteSent(test.poll)
				if !test.noWaiter {
					w.enqueue()
				}

				time.Sleep(test.took)
				if !test.notBusy {
					w.NoteBusy()
				}
				permit.Release(!test.noResponse)
				w.wantSize(test.want)
			})
		})
	}
}

func TestWindowShrinksOnceForConcurrentAcquires(t *testing.T) {
	inBubble(t, func(_ *testing.T, w fixture) {
		permits := w.congest()
		time.Sleep(1400 * time.Millisecond)
		for _, permit := range permits {
			permit.Release(false)
		}
		w.NoteBusy()
		w.wantSize(5)

		// The congestion ends, although the server stays busy.
		time.Sleep(busyMemory - time.Second)
		w.NoteBusy()
		w.wantSize(initialSize)
	})
}

func TestWindowDoesNotShrinkWithoutCongestion(t *testing.T) {
	inBubble(t, func(_ *testing.T, w fixture) {
		permit := w.take(1)[0]
		time.Sleep(3 * time.Second)
		w.NoteBusy()

		permit.Release(true)
		w.wantSize(initialSize)
	})
}

func TestWaiterGivesUp(t *testing.T) {
	for name, test := range map[string]struct {
		maxWait, maxSilence, timeout time.Duration
		want                         error
	}{
		"after its wait":   {2 * time.Second, unlimited, time.Hour, ErrHeldBack},
		"after a silence":  {unlimited, 2 * time.Second, time.Hour, ErrHeldBack},
		"with its context": {unlimited, unlimited, 2 * time.Second, context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w fixture) {
				permit := w.congest()[0]
				ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
				defer cancel()

				start := time.Now()
				if _, err := w.Admit(ctx, test.maxWait, test.maxSilence); !errors.Is(err, test.want) {
					t.Errorf("got %v, want %v", err, test.want)
				}
				wantElapsed(t, start, 2*time.Second)

				permit.NoteSent(time.Hour) // so that the size does not change
				permit.Release(false)
				w.take(1) // the room has not gone to the former waiter
			})
		})
	}
}

func TestResponseToAnotherAcquireEndsTheSilence(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		other := w.congest()[0]
		w.enqueue() // these two take the room that the response makes
		w.enqueue()
		time.AfterFunc(2*time.Second, func() { other.Release(true) })

		permit, err := w.Admit(t.Context(), unlimited, 4*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if want := busyMemory - 2*time.Second; permit.Silence != want {
			t.Errorf("got a silence of %v, want %v", permit.Silence, want)
		}
	})
}
