package throttle

import (
	"testing"
	"time"
)

// send returns the permits of count acquires that have been sent with the given long poll.
func (w fixture) send(count int, poll time.Duration) []*Permit {
	permits := w.take(count)
	for _, permit := range permits {
		permit.NoteSent(poll)
	}
	return permits
}

// respondAfter completes one acquire that takes the given time.
func (w fixture) respondAfter(took time.Duration) {
	permit := w.send(1, 0)[0]
	time.Sleep(took)
	permit.Release(true)
}

// beginPause sends 20 acquires, and waits until their responses are overdue.
func (w fixture) beginPause() []*Permit {
	w.respondAfter(0)
	permits := w.send(20, 0)
	time.Sleep(shortDelay)
	return permits
}

func TestOverdueResponsesPauseNewAcquires(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		sent                               int
		responseTime, poll, silence, pause time.Duration
	}{
		"not yet overdue":        {sent: 9, silence: 99 * ms},
		"overdue":                {sent: 9, silence: 100 * ms, pause: time.Second},
		"late in the pause":      {sent: 9, silence: time.Second, pause: 100 * ms},
		"after the pause":        {sent: 9, silence: 2 * time.Second},
		"few acquires":           {sent: 8, silence: 500 * ms},
		"a held lock":            {sent: 9, poll: time.Second, silence: 1099 * ms},
		"an overdue long poll":   {sent: 9, poll: time.Second, silence: 1100 * ms, pause: time.Second},
		"a slow server":          {sent: 9, responseTime: 600 * ms, silence: 699 * ms},
		"an overdue slow server": {sent: 9, responseTime: 600 * ms, silence: 700 * ms, pause: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w fixture) {
				w.respondAfter(test.responseTime)
				w.send(test.sent, test.poll)
				time.Sleep(test.silence)

				start := time.Now()
				if _, err := w.Admit(t.Context(), unlimited, unlimited); err != nil {
					t.Fatal(err)
				}
				wantElapsed(t, start, test.pause)
			})
		})
	}
}

func TestLongPollDoesNotPostponeThePause(t *testing.T) {
	inBubble(t, func(_ *testing.T, w fixture) {
		w.respondAfter(0)
		w.send(1, time.Second)
		w.send(initialSize, 0)
		w.send(1, time.Second)

		time.Sleep(shortDelay)
		w.enqueue()
	})
}

func TestNextResponseDecidesThePause(t *testing.T) {
	for name, test := range map[string]struct{ responded, busy, admitsAll bool }{
		"an ordinary response": {responded: true, admitsAll: true},
		"a cancelled acquire":  {admitsAll: true},
		"a busy response":      {responded: true, busy: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w fixture) {
				permits := w.beginPause()
				first, _, last := w.enqueue(), w.enqueue(), w.enqueue()

				if test.busy {
					w.NoteBusy()
				}
				permits[0].Release(test.responded)

				if !isAdmitted(first) {
					t.Error("the first acquire is still waiting")
				}
				if got := isAdmitted(last); got != test.admitsAll {
					t.Errorf("the last acquire was admitted: %v, want %v", got, test.admitsAll)
				}
			})
		})
	}
}

func TestPauseSparesAnAcquireWithLittleTime(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.beginPause()

		start := time.Now()
		for _, limits := range [][2]time.Duration{{time.Second, unlimited}, {unlimited, 2 * time.Second}} {
			if _, err := w.Admit(t.Context(), limits[0], limits[1]); err != nil {
				t.Errorf("with the limits %v: %v", limits, err)
			}
		}
		wantElapsed(t, start, 0)
	})
}

func TestPauseSparesAWaiterWhoseWindowStopsApplying(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		w.respondAfter(0)
		w.NoteBusy()
		time.Sleep(busyMemory - 500*time.Millisecond)
		w.size = 20
		w.send(20, 0)

		start := time.Now()
		if _, err := w.Admit(t.Context(), 700*time.Millisecond, unlimited); err != nil {
			t.Fatal(err)
		}
		wantElapsed(t, start, 500*time.Millisecond)
	})
}

func TestDistanceCausesNoPauseAfterAnUnusedPoll(t *testing.T) {
	inBubble(t, func(t *testing.T, w fixture) {
		const roundTrip = 300 * time.Millisecond
		permit := w.send(1, time.Second)[0]
		time.Sleep(roundTrip)
		permit.Release(true)

		w.send(20, 0)
		time.Sleep(roundTrip)

		start := time.Now()
		if _, err := w.Admit(t.Context(), unlimited, unlimited); err != nil {
			t.Fatal(err)
		}
		wantElapsed(t, start, 0)
	})
}
