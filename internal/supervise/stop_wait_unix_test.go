//go:build linux || darwin

package supervise

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopWaitHoldsOnlyTheFirstTerminationSignal(t *testing.T) {
	const term, forever = syscall.SIGTERM, -1
	type step struct {
		after  time.Duration
		signal syscall.Signal
		want   signalAction
	}

	for name, test := range map[string]struct {
		wait  time.Duration
		steps []step
	}{
		"no wait":        {0, []step{{0, term, forwardNow}, {0, term, forwardNow}}},
		"SIGTERM":        {time.Minute, []step{{0, term, holdBack}}},
		"SIGINT":         {time.Minute, []step{{0, syscall.SIGINT, holdBack}}},
		"SIGHUP":         {time.Minute, []step{{0, syscall.SIGHUP, holdBack}}},
		"SIGQUIT":        {forever, []step{{0, syscall.SIGQUIT, holdBack}}},
		"user signals":   {forever, []step{{0, syscall.SIGUSR1, forwardNow}, {0, term, holdBack}, {0, syscall.SIGUSR2, forwardNow}}},
		"copy":           {forever, []step{{0, term, holdBack}, {999 * time.Millisecond, term, dropCopy}}},
		"copy as SIGHUP": {forever, []step{{0, term, holdBack}, {0, syscall.SIGHUP, dropCopy}}},
		"later signals":  {forever, []step{{0, term, holdBack}, {time.Second, term, forwardNow}, {0, term, forwardNow}}},
		"copy does not extend its window": {
			forever,
			[]step{{0, term, holdBack}, {600 * time.Millisecond, term, dropCopy}, {600 * time.Millisecond, term, forwardNow}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var held heldSignal
				for i, step := range test.steps {
					time.Sleep(step.after)
					if got := held.receive(step.signal, test.wait); got != step.want {
						t.Errorf("signal %d: got the action %d, want %d", i+1, got, step.want)
					}
				}
			})
		})
	}
}

func TestHeldSignalIsDueAfterTheWait(t *testing.T) {
	const never = time.Hour
	for name, test := range map[string]struct {
		wait   time.Duration
		second syscall.Signal // arrives after two seconds
		want   time.Duration
	}{
		"limit":                     {time.Minute, syscall.SIGUSR1, time.Minute},
		"forever":                   {-1, syscall.SIGUSR1, never},
		"same signal was forwarded": {time.Minute, syscall.SIGTERM, never},
		"another was forwarded":     {time.Minute, syscall.SIGHUP, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, giveUp := time.Now(), time.After(never)
				var held heldSignal
				held.receive(syscall.SIGTERM, test.wait)
				time.Sleep(2 * time.Second)
				held.receive(test.second, test.wait)

				select {
				case <-held.due:
				case <-giveUp:
				}
				if got := time.Since(began); got != test.want {
					t.Errorf("the signal was due after %v, want %v", got, test.want)
				}
			})
		})
	}
}
