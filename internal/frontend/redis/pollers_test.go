package redis

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

func TestPollersRememberSeniority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pollers
		id, start := pollerID{"db", "mine"}, time.Now()
		first, pause := p.take(id)
		if pause != 0 {
			t.Errorf("new poller: got a pause of %v, want 0", pause)
		}
		time.Sleep(minQueueTime)
		p.put(id, first)
		time.Sleep(pollerMemory)
		if got, pause := p.take(id); !got.Equal(start) || pause != pollerMemory {
			t.Errorf("got %v and %v, want %v and %v", got, pause, start, pollerMemory)
		}
		if got, _ := p.take(id); !got.Equal(time.Now()) {
			t.Error("two clients with the same value inherited one seniority")
		}
		p.put(id, start)
		for i := range 3 * maxPollers {
			p.put(pollerID{"db", strconv.Itoa(i)}, start)
		}
		if n := len(p.newer) + len(p.older); n > 2*maxPollers {
			t.Errorf("got %d remembered pollers, want at most %d", n, 2*maxPollers)
		}
		if got, _ := p.take(id); got.Equal(start) {
			t.Error("the oldest poller was not forgotten")
		}
	})
}

func TestQueueTimeExceedsPause(t *testing.T) {
	for pause, want := range map[time.Duration][2]time.Duration{
		0:                     {minQueueTime, minQueueTime},
		1:                     {minQueueTime, minQueueTime},
		80 * time.Millisecond: {120 * time.Millisecond, 200 * time.Millisecond},
		time.Hour:             {maxQueueTime, maxQueueTime},
	} {
		for range 100 {
			if got := queueTime(pause); got < want[0] || got > want[1] {
				t.Errorf("queueTime(%v) = %v, want it within %v", pause, got, want)
			}
		}
	}
}

// A rejected acquire of a contended lock waits briefly, unless more input arrives.
func TestBriefWait(t *testing.T) {
	set := setNXCommand("lock", "mine")
	script := []string{"EVAL", "if redis.call('exists', KEYS[1]) == 1 then return nil end return redis.call('set', KEYS[1], ARGV[1])", "1", "lock", "mine"}
	for _, acquire := range [][]string{set, script} {
		for name, tc := range map[string]struct {
			after  time.Duration
			action string
			reply  string
			took   time.Duration
		}{
			"times out":         {0, "", "$-1", minQueueTime},
			"is granted":        {20 * time.Millisecond, "release", "+OK", 20 * time.Millisecond},
			"ends on new input": {20 * time.Millisecond, "ping", "$-1", 20 * time.Millisecond},
			"ends at once":      {0, "ping", "$-1", 0},
		} {
			t.Run(acquire[0]+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newServer(t)
					c, key, start := s.connect(), s.holdNatively("lock", 0), time.Now()
					c.send(acquire)
					time.Sleep(tc.after)
					switch tc.action {
					case "release":
						s.release("lock", key)
					case "ping":
						c.send([]string{"PING"})
					}
					if got, took := c.reply(), time.Since(start); got != tc.reply || took < tc.took || took > tc.took+5*time.Millisecond {
						t.Errorf("got %s after %v, want %s after %v", got, took, tc.reply, tc.took)
					}
					if tc.action != "release" {
						s.release("lock", key)
						s.connect().expect(":0", "EXISTS", "lock")
					}
				})
			})
		}
	}
}

// However long it has polled, a poller stays behind a waiter that was there before its first attempt,
// and ahead of one that came later.
func TestPollerIsQueuedByItsFirstAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		holder, order := s.holdNatively("lock", 0), make(chan string, 3)
		wait := func(name string) {
			key := s.holdNatively("lock", time.Minute)
			order <- name
			s.release("lock", key)
		}
		go wait("earlier")
		time.Sleep(10 * time.Millisecond)
		c := s.connect()
		go func() {
			for c.pipeline(setNXCommand("lock", "mine"))[0] != "+OK" {
			}
			order <- "poller"
			c.expect(":1", "DEL", "lock")
		}()
		time.Sleep(time.Second)
		go wait("later")
		time.Sleep(8*time.Second + 20*time.Millisecond)
		s.release("lock", holder)
		if got, want := []string{<-order, <-order, <-order}, []string{"earlier", "poller", "later"}; !slices.Equal(got, want) {
			t.Errorf("got the order %v, want %v", got, want)
		}
		synctest.Wait()
	})
}

// Pollers get a fair share of a lock for which other clients wait in the queue.
func TestTurns(t *testing.T) {
	for name, tc := range map[string]struct {
		clients     int // of each kind
		work, pause time.Duration
		shared      bool
	}{
		"idle connections":             {3, 20 * time.Millisecond, 100 * time.Millisecond, false},
		"pauses in step with the work": {1, 300 * time.Millisecond, 100 * time.Millisecond, false},
		"shared connection":            {1, 20 * time.Millisecond, 50 * time.Millisecond, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(t)
				var wg sync.WaitGroup
				var total, inside atomic.Int32
				const turns = 200
				polled, waited := make([]int, tc.clients), make([]int, max(2, tc.clients))
				work := func(count *int) {
					if inside.Add(1) > 1 {
						t.Error("two clients hold the lock")
					}
					time.Sleep(tc.work)
					inside.Add(-1)
					total.Add(1)
					*count++
				}
				for i := range polled {
					c := s.connect()
					wg.Go(func() {
						for total.Load() < turns {
							value := fmt.Sprint(i, ":", polled[i])
							commands := [][]string{setNXCommand("lock", value)}
							if tc.shared {
								commands = append(commands, []string{"PING"})
							}
							start := time.Now()
							granted := c.pipeline(commands...)[0] == "+OK"
							if took := time.Since(start); tc.shared && took > 0 {
								t.Errorf("a poll held up the shared connection for %v", took)
							}
							if !granted {
								time.Sleep(tc.pause)
								continue
							}
							work(&polled[i])
							c.expect(":1", "DELEX", "lock", "IFEQ", value)
						}
					})
				}
				for i := range waited {
					wg.Go(func() {
						for total.Load() < turns {
							key := s.holdNatively("lock", time.Minute)
							work(&waited[i])
							s.release("lock", key)
						}
					})
				}
				wg.Wait()
				t.Logf("turns of pollers: %v, of waiters: %v", polled, waited)
				if 4*slices.Min(polled) < slices.Max(waited) || 4*slices.Min(waited) < slices.Max(polled) {
					t.Errorf("pollers had %v turns and waiters %v, want them within a factor of 4", polled, waited)
				}
				time.Sleep(time.Second) // lets the last reservation end
			})
		})
	}
}

func TestUnclaimedReservationIsRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		c, key := s.connect(), s.holdNatively("lock", 0)
		for range 2 {
			time.Sleep(100 * time.Millisecond)
			c.expectPipeline("$-1 +PONG", setNXCommand("lock", "mine"), []string{"PING"})
		}
		synctest.Wait()
		s.release("lock", key)
		// The reservation must accept its grant before the first access token locks out anonymous callers.
		synctest.Wait()
		c.expect("$-1", "GET", "lock") // the rejected value does not appear
		c = s.connectAs(&command.AccessToken{Name: "web", Rights: []string{"lock:*"}})
		c.expect(foreignValuePrefix, "GET", "lock") // the reservation is for another identity
		time.Sleep(maxReserved)
		c.expect(":0", "EXISTS", "lock")
		if n := s.frontend.reservations.count.Load(); n != 0 {
			t.Errorf("got %d reservations, want 0", n)
		}
	})
}
