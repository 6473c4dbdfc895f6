package netutil

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func occupyAllTurns(queue *HandshakeQueue) {
	for range MaxHandshakes() {
		queue.Wait(func() bool { return false })
	}
}

func setProcessors(t *testing.T, n int) {
	previous := runtime.GOMAXPROCS(n)
	t.Cleanup(func() { runtime.GOMAXPROCS(previous) })
}

func TestHandshakesLeaveOneProcessorFree(t *testing.T) {
	for processors, want := range map[int]int{1: 1, 2: 1, 8: 7} {
		setProcessors(t, processors)
		synctest.Test(t, func(t *testing.T) {
			const handshakes = 10
			var queue HandshakeQueue
			for range handshakes {
				go queue.Wait(func() bool { return false })
			}
			synctest.Wait()

			if got := handshakes - queue.Len(); got != want {
				t.Errorf("%d processors: %d handshakes run, want %d", processors, got, want)
			}
			for range handshakes {
				queue.Done()
			}
		})
	}
}

func TestHandshakeOrder(t *testing.T) {
	setProcessors(t, 1)
	for _, test := range []struct {
		name      string
		early     string        // the handshakes that arrive first, one per letter
		wait      time.Duration // until the late ones arrive, and the turns resume
		late      string
		abandoned string
		want      string
	}{
		{"a short queue is served in order", "abcdefghij", 1499 * time.Millisecond, "", "", "abcdefghij"},
		{"a long queue serves the oldest every fourth turn", "abcdefghij", 1500 * time.Millisecond, "", "", "jihagfebdc"},
		{"order returns with a short queue", "a", time.Minute, "bcdefgh", "", "hgfabcde"},
		{"abandoned handshakes are skipped", "abcd", 0, "", "ac", "bd"},
		{"skipping does not use up the oldest's turn", "abcdefgh", time.Minute, "", "ab", "hgfced"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var queue HandshakeQueue
				var served string
				arrive := func(names string) {
					for _, name := range names {
						go func() {
							if queue.Wait(func() bool { return strings.ContainsRune(test.abandoned, name) }) {
								served += string(name)
								queue.Done()
							}
						}()
						synctest.Wait()
					}
				}

				occupyAllTurns(&queue)
				arrive(test.early)
				time.Sleep(test.wait)
				arrive(test.late)
				queue.Done()
				synctest.Wait()

				if served != test.want {
					t.Errorf("served %s, want %s", served, test.want)
				}
			})
		})
	}
}

func TestQueueIsBehindWhileItSkipsHandshakes(t *testing.T) {
	var queue HandshakeQueue
	for _, abandoned := range []bool{true, false} {
		queue.Wait(func() bool { return abandoned })
		if got := queue.isBehind(); got != abandoned {
			t.Errorf("abandoned: %v, but behind: %v", abandoned, got)
		}
	}
}
