package locktable

import (
	"fmt"
	"testing"
	"time"
)

// A request keeps its head start unless it would overtake a waiter and then never be granted.
func TestHeadStartIsDroppedIfOvertakingWouldDeadlock(t *testing.T) {
	// The session h holds a permit and waits for w, which waits for a permit. A request for all
	// permits ahead of w would block both.
	const semaphore = `acquire h1 a/sem slots=3 session=h; acquire p a/sem slots=3 take=2 ttl=60; acquire w1 db session=w
		acquire w2 a/sem slots=3 session=w wait=60; acquire h2 db session=h wait=60`

	for name, c := range map[string]struct {
		setup, later, request string // later comes a second after the setup
		wantCode              Code
		wantHeadStart         time.Duration
	}{
		"some permits": {semaphore, "", "a/sem slots=3 take=2 ttl=60", Waiting, 5 * time.Second},
		"all permits":  {semaphore, "", "a/sem slots=3 take=3 ttl=60", Waiting, 0},
		"in a set":     {semaphore, "acquire o a ttl=60", "set=a,a/sem:3of3 ttl=60", Waiting, 0},
		"ahead of a tree that the holder waits for": {
			`acquire h1 a/x shared session=h; acquire p a/y ttl=60; acquire w1 db session=w
			acquire w2 a/ shared tree=1 session=w wait=60; acquire h2 db session=h wait=60`,
			"", "a/x ttl=60", Waiting, 0,
		},
		"waiting for its own permit": {
			"acquire h1 sem slots=2 session=h; acquire p sem slots=2 ttl=60; acquire q sem slots=2 ttl=60 wait=60",
			"", "sem slots=2 take=2 session=h", Deadlock, 0,
		},
		"the inherited head start remains": {
			semaphore, "session open s ttl=60; acquire s1 a/x session=s; acquire tree a/ tree=1 ttl=60 wait=60",
			"a/sem slots=3 take=3 session=s", Waiting, time.Nanosecond,
		},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			apply(t, table, "session open h ttl=60; session open w ttl=60", c.setup)
			table.Apply(Time(time.Second), nil)

			o, _ := apply(t, table, c.later, "acquire k "+c.request+" wait=60 head-start=5")
			if o.Code != c.wantCode || o.HeadStart != c.wantHeadStart {
				t.Errorf("got %s, want code %d and a head start of %v", showOutcome(o), c.wantCode, c.wantHeadStart)
			}
		})
	}
}

// A request that waits behind the deadlock of other sessions is never granted either, but its head
// start does no harm.
func TestHeadStartBehindAnOlderDeadlock(t *testing.T) {
	// Level 1 detects no deadlocks.
	const deadlocked = `session open s ttl=60; session open u ttl=60
		acquire s1 a session=s; acquire u1 b session=u; acquire s2 t/x session=s
		acquire s3 b session=s wait=60; acquire u2 a session=u wait=60`
	const tree = "acquire tree t/ tree=1 ttl=60 wait=60"

	for name, c := range map[string]struct {
		level              uint32
		setup, later, lock string // later comes ten seconds after the setup
		want               time.Duration
	}{
		"it overtakes nobody":           {11, "", "", "a", 5 * time.Second},
		"it overtakes a private waiter": {11, "", "acquire w t/x ttl=60 wait=60", "t/x", 5 * time.Second},
		"below a tree":                  {11, tree, "", "t/x", 5 * time.Second},
		"below a tree at level 5":       {5, tree, "", "t/x", 0},
		"beside a tree at level 5":      {5, tree, "", "a", 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			table := New(testSettings())
			apply(t, table, deadlocked, fmt.Sprint("raise ", c.level), c.setup)
			table.Apply(Time(10*time.Second), nil)
			apply(t, table, c.later)

			o, _ := apply(t, table, "acquire k "+c.lock+" ttl=60 wait=60 head-start=5")
			if o.Code != Waiting || o.HeadStart != c.want {
				t.Errorf("got %s, want Waiting with a head start of %v", showOutcome(o), c.want)
			}
		})
	}
}
