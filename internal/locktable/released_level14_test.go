package locktable

import (
	"fmt"
	"strings"
)

// This file has the cases of level 14 for the golden log. They leave no claims, limits or tasks behind.

// level14Script covers pauses, triggers and open windows. Its 32 pauses make the largest state, and so
// the golden snapshot, which also has a trigger's request ID and an open window.
func level14Script() string {
	var manyPauses strings.Builder
	for i := range 33 {
		fmt.Fprintf(&manyPauses, "task pause job owner=host%d for=%d reason=%s\n", i, 1+i*7%33, longReason)
	}
	return level14Windows + level14Controls + manyPauses.String() + level14End
}

const level14Windows = `configure
limit rate 2 keep; limit rate 3 keep; acquire xa rate slots=9 per=5 take=4 ttl=9; acquire xb rate slots=9 per=7 ttl=9
limit semaphore 2 keep; acquire xc semaphore ttl=9; release xc; acquire xd semaphore slots=2 per=5 ttl=9
limit queued pause keep; acquire xe queued slots=2 per=5 ttl=9 wait=9; limit queued 2 keep
limit decided 2 keep; limit decided 2; acquire xf decided slots=2 per=5 ttl=9
limit open 2 keep
`

var level14Controls = `calendar force at=1800000060
task claim xg job ttl=9 keep=-1 every=3600 from=1800000000 to=1800003600; task finish xg job
task trigger job owner=ops id=7
task claim xh job ttl=9 keep=-1 every=3600 from=1800000000 to=1800003600; task finish xh job
task trigger job owner=ops id=7
task pause job owner=ann for=600 reason=upgrade; task pause job ` + byCI + ` for=60; task trigger job owner=ops id=8
task pause job owner=ann for=30 reason=upgrade; task pause job ` + byCI + ` for=20; task pause job owner=ann
task resume job owner=runner; task resume job owner=ann; task resume job owner=ann reason=upgrade
calendar force at=1800000300
calendar force at=1800000061
task resume job owner=ann
task resume job all owner=ops; task resume job owner=ops
`

const level14End = `pause 2s
task resume job owner=host3
task resume job all owner=ops
end-sessions now; task forget job; limit rate; limit semaphore; limit queued; limit decided; limit open; reset rate; reset queued
`
