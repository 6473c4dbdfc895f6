package netutil

import (
	"crypto/tls"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// roundTime is how long the probe of a test takes.
const roundTime = time.Millisecond

type steadyProbe struct{ closed atomic.Bool }

func (*steadyProbe) Wait()    { time.Sleep(roundTime) }
func (p *steadyProbe) Close() { p.closed.Store(true) }

func noBacklog() bool { return false }

// onOneProcessor runs a test in virtual time, where a round admits four requests.
func onOneProcessor(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, test)
}

// arrive makes inputs of the given sizes wait in this order. It returns a function that waits for
// them, and returns their delays in milliseconds.
func arrive(q *InputQueue, sizes ...int) (delays func() []int64) {
	start := time.Now()
	waited := make([]int64, len(sizes))
	var inputs sync.WaitGroup
	for i, size := range sizes {
		inputs.Go(func() {
			q.Wait(size)
			waited[i] = time.Since(start).Milliseconds()
		})
		synctest.Wait()
	}

	return func() []int64 {
		inputs.Wait()
		return waited
	}
}

func requests(count int) []int { return slices.Repeat([]int{1}, count) }

func TestInputIsAdmittedInRounds(t *testing.T) {
	for name, test := range map[string]struct {
		sizes      []int
		hasBacklog bool
		want       []int64
	}{
		"four requests in a round, in order": {requests(9), false, []int64{1, 1, 1, 1, 2, 2, 2, 2, 3}},
		"large input ends its round":         {[]int{1, 9, 9, 1}, false, []int64{1, 1, 2, 3}},
		"a backlog delays each round":        {requests(5), true, []int64{21, 21, 21, 21, 42}},
	} {
		t.Run(name, func(t *testing.T) {
			onOneProcessor(t, func(t *testing.T) {
				var q InputQueue
				q.Start(&steadyProbe{}, func() bool { return test.hasBacklog })

				if got := arrive(&q, test.sizes...)(); !slices.Equal(got, test.want) {
					t.Errorf("the input waited for %v ms, want %v", got, test.want)
				}
			})
		})
	}
}

func TestRestOfARoundPassesWithoutWaiting(t *testing.T) {
	onOneProcessor(t, func(t *testing.T) {
		var q InputQueue
		q.Start(&steadyProbe{}, noBacklog)
		q.Wait(1)

		if got, want := arrive(&q, requests(4)...)(), []int64{0, 0, 0, 1}; !slices.Equal(got, want) {
			t.Errorf("the input waited for %v ms, want %v", got, want)
		}
	})
}

func TestInputQueueReportsItsDelay(t *testing.T) {
	onOneProcessor(t, func(t *testing.T) {
		var q InputQueue
		q.Start(&steadyProbe{}, noBacklog)
		want := func(delay time.Duration, busy bool) {
			t.Helper()
			if q.Delay() != delay || q.Busy() != busy {
				t.Errorf("Delay() = %v and Busy() = %v, want %v and %v", q.Delay(), q.Busy(), delay, busy)
			}
		}

		delays := arrive(&q, requests(400)...)
		time.Sleep(60 * time.Millisecond)
		want(60*time.Millisecond, false)
		time.Sleep(time.Millisecond)
		want(61*time.Millisecond, true)

		delays()
		want(0, false)
	})
}

func TestInputQueueAdmitsEverythingUnlessStarted(t *testing.T) {
	onOneProcessor(t, func(t *testing.T) {
		var q InputQueue
		wantNoDelay := func(when string, delays []int64) {
			t.Helper()
			if got := slices.Max(delays); got != 0 {
				t.Errorf("%s, input waited for %d ms", when, got)
			}
		}
		wantNoDelay("before Start", arrive(&q, requests(20)...)())

		probe := &steadyProbe{}
		q.Start(probe, noBacklog)
		delays := arrive(&q, requests(20)...)
		q.Close()
		wantNoDelay("during Close", delays())
		wantNoDelay("after Close", arrive(&q, requests(20)...)())

		if !probe.closed.Load() {
			t.Error("the probe is still open")
		}
		time.Sleep(roundTime) // for the last probe
	})
}

// floodedListener always has another connection.
type floodedListener struct{ net.Listener }

func (floodedListener) Accept() (net.Conn, error) { return nil, nil }

func TestListenerAcceptsInRounds(t *testing.T) {
	for name, test := range map[string]struct {
		queueDelay time.Duration
		want       []int64
	}{
		"ahead of the waiting input": {500 * time.Millisecond, []int64{0, 0, 0, 0, 0, 0, 0, 0, 1}},
		"slowly behind a long queue": {1100 * time.Millisecond, []int64{0, 0, 0, 0, 250, 250, 250, 250, 501}},
	} {
		t.Run(name, func(t *testing.T) {
			onOneProcessor(t, func(t *testing.T) {
				var q InputQueue
				q.Start(&steadyProbe{}, noBacklog)
				defer arrive(&q, slices.Repeat([]int{roundRequests}, 1700)...)()
				time.Sleep(test.queueDelay + roundTime/2)

				ln := q.Pace(floodedListener{})
				start := time.Now()
				var got []int64
				for range test.want {
					_, _ = ln.Accept()
					got = append(got, time.Since(start).Milliseconds())
					time.Sleep(time.Microsecond) // so that no pause ends at the very moment when a round starts
				}
				if !slices.Equal(got, test.want) {
					t.Errorf("connections were accepted after %v ms, want %v", got, test.want)
				}
			})
		})
	}
}

// floodedConn fills every buffer.
type floodedConn struct{ net.Conn }

func (floodedConn) Read(b []byte) (int, error) { return len(b), nil }

func TestQueuedReadsWaitByTheirSize(t *testing.T) {
	for name, test := range map[string]struct {
		isQueued     bool
		buffer, read int
		rounds       time.Duration
	}{
		"not queued":  {false, 4096, 4096, 0},
		"small reads": {true, 127, 127, 2},
		"two in one":  {true, 128, 128, 4},
		"large reads": {true, 4096, 1024, 8},
	} {
		t.Run(name, func(t *testing.T) {
			onOneProcessor(t, func(t *testing.T) {
				limiter := &Limiter{}
				limiter.Input.Start(&steadyProbe{}, noBacklog)
				conn := &limitedConn{Conn: floodedConn{}, limiter: limiter}
				if test.isQueued {
					QueueReads(tls.Server(&firstReadConn{Conn: conn}, nil), true)
				}

				start := time.Now()
				for range 8 {
					if n, _ := conn.Read(make([]byte, test.buffer)); n != test.read {
						t.Errorf("read %d bytes, want %d", n, test.read)
					}
				}
				if got := time.Since(start); got != test.rounds*roundTime {
					t.Errorf("eight reads took %v, want %v", got, test.rounds*roundTime)
				}
			})
		})
	}
}
