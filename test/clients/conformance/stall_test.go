//go:build linux

package conformance

import (
	"errors"
	"maps"
	"net/http"
	"sync"
	"testing"
	"time"
)

const (
	// maxStall is the longest stall that every timed scenario tolerates at its written durations.
	maxStall = 500 * time.Millisecond
	// maxStretch is the largest factor by which those durations are multiplied.
	maxStretch = 4
	// probeInterval is the pause between two measurements of the stall.
	probeInterval = 200 * time.Millisecond
	// defaultTryTimeout is that of the clients, in seconds.
	defaultTryTimeout = 3
)

// A violation is a failure that no stall can cause, such as a lease that is valid when it must be lost.
type violation struct{ error }

// runTrials runs a scenario. If a measured stall has spoiled a trial of a timed scenario, it starts
// over with doubled durations. Every other failure fails the test.
func runTrials(t *testing.T, s scenario, trial func(s scenario) (stall time.Duration, err error)) {
	for {
		stall, err := trial(s)
		if err == nil {
			return
		}
		if !s.isSpoiled(stall, err) {
			t.Fatalf("%v\n(the longest measured stall was %v)", err, stall)
		}
		t.Logf("starting over with doubled durations, because a stall of %v has spoiled %v", stall, err)
		s = s.doubled()
	}
}

func (s scenario) isSpoiled(stall time.Duration, err error) bool {
	_, isViolation := errors.AsType[violation](err)
	return (!isViolation || s.racesWithWork) && s.stretch < maxStretch && stall > time.Duration(s.stretch)*maxStall
}

// doubled returns a copy of s in which every duration is twice as long, except "within".
func (s scenario) doubled() scenario {
	client := request{}
	if s.Servers != nil {
		client["try_timeout"] = defaultTryTimeout
	}
	maps.Copy(client, s.Client)
	s.stretch, s.Client, s.Steps = 2*s.stretch, convert[request](client), convert[[]request](s.Steps)
	for _, fields := range append([]request{s.Client}, s.Steps...) {
		for _, name := range []string{"ttl", "max_hold", "wait", "every", "after", "delay", "linger", "lasts", "try_timeout", "retry_timeout"} {
			if seconds, _ := fields[name].(float64); seconds > 0 {
				fields[name] = 2 * seconds
			}
		}
	}
	return s
}

// warmUp makes a request with another client, which has no time limit. A new JVM needs seconds of CPU
// time for its first one, which would count against the scenario's short limits without being a stall.
func (r *run) warmUp(connect request) {
	other, connect := *r, maps.Clone(connect)
	other.name += "#warm-up"
	connect["try_timeout"], connect["retry_timeout"] = 3600, 3600
	for _, step := range []request{connect, {"op": "inspect", "name": "any-lock"}, {"op": "close"}} {
		check(r.t, other.step("warm-up", step))
	}
}

// measureStall keeps timing a wake-up of this process and a round trip to the driver and the server.
// stop returns the longest of these times, including the one in progress.
func (r *run) measureStall() (stop func() time.Duration) {
	var (
		mu      sync.Mutex // guards due and longest
		due     = time.Now()
		longest time.Duration
		stopped = make(chan struct{})
	)
	record := func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		longest, due = max(longest, time.Since(due)), time.Now().Add(probeInterval)
		return longest
	}
	go func() {
		for {
			r.send(request{"op": "no_such_op"})
			if resp, err := http.Head(r.server + "/healthz"); err == nil {
				_ = resp.Body.Close()
			}
			record()
			select {
			case <-stopped:
				return
			case <-time.After(probeInterval):
			}
		}
	}()
	return func() time.Duration {
		close(stopped)
		return record()
	}
}

func TestOnlyAStallSpoilsATrial(t *testing.T) {
	first := scenario{stretch: 1, Steps: []request{{"ttl": 6, "wait": -1, "within": 1}}}
	second, failed := first.doubled(), errors.New("the lease is lost")
	if want := (request{"ttl": 12.0, "wait": -1.0, "within": 1.0}); !maps.Equal(second.Steps[0], want) {
		t.Errorf("got the doubled step %v, want %v", second.Steps[0], want)
	}
	for name, test := range map[string]struct {
		s     scenario
		stall time.Duration
		err   error
		want  bool
	}{
		"stall":                         {first, 2 * maxStall, failed, true},
		"no stall":                      {first, maxStall, failed, false},
		"violation":                     {first, time.Hour, violation{failed}, false},
		"step that has missed the work": {scenario{stretch: 1, racesWithWork: true}, 2 * maxStall, violation{failed}, true},
		"stall that has been tolerated": {second, 2 * maxStall, failed, false},
		"last trial":                    {second.doubled(), time.Hour, failed, false},
	} {
		if got := test.s.isSpoiled(test.stall, test.err); got != test.want {
			t.Errorf("%s: spoiled is %v, want %v", name, got, test.want)
		}
	}
}
