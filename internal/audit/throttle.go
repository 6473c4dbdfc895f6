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
func NewThrottle(each, all int) *Throttle { return &Throttle{each: each, all: all} }

// Allows reports whether a line about the caller may be written, and counts it.
func (p *Throttle) Allows(who string, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.began) >= time.Minute || p.callers == nil {
		p.began, p.written, p.callers = now, 0, make(map[string]int)
	}
	if p.written >= p.all || p.callers[who] >= p.each {
		p.leftOut++
		return false
	}
	p.written++
	p.callers[who]++
	return true
}

// LeftOut returns the number of lines that were dropped since the previous call.
func (p *Throttle) LeftOut() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.leftOut
	p.leftOut = 0
	return n
}
