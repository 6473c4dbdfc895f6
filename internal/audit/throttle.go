package audit

import (
	"sync"
	"time"
)

// Throttle limits the number of lines per minute, both per caller and in total.
type Throttle struct {
	each, all int

	mu      sync.Mutex // guards the fields below
	began   time.Time  // start of the current minute
	written int
	callers map[string]int
	leftOut int
}

// NewThrottle returns a Throttle with the given limits in lines per minute.
func NewThrottle(perCaller, total int) *Throttle { return &Throttle{each: perCaller, all: total} }

// Allows reports whether a line about the caller may be written, and counts it.
func (t *Throttle) Allows(who string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	if now.Sub(t.began) >= time.Minute || t.callers == nil {
		t.began, t.written, t.callers = now, 0, make(map[string]int)
	}
	if t.written >= t.all || t.callers[who] >= t.each {
		t.leftOut++
		return false
	}

	t.written++
	t.callers[who]++
	return true
}

// LeftOut returns the number of lines that were dropped since the previous call.
func (t *Throttle) LeftOut() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.leftOut
	t.leftOut = 0
	return n
}
