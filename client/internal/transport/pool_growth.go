package transport

import (
	"sync"
	"time"
)

// After a handshake, the pool does not grow for growthPauseFactor times as long as the handshake
// has exceeded quickHandshake, and for at most maxGrowthPause. A CPU quota alone can delay a
// handshake by a period or two of 100 ms, and such a server gains most from pooled connections.
const (
	quickHandshake    = 200 * time.Millisecond
	growthPauseFactor = 4
	maxGrowthPause    = 5 * time.Second
)

// growthThrottle paces the connections that are optional, because HTTP/2 could take their requests.
// Slow responses leave a pool without idle connections, and a handshake for each new request would
// slow the server further.
type growthThrottle struct {
	mu          sync.Mutex // guards the fields below
	connecting  bool
	pausedUntil time.Time
}

// begin reports whether the caller may open a connection now. If so, it must call end.
func (g *growthThrottle) begin() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.connecting || time.Now().Before(g.pausedUntil) {
		return false
	}
	g.connecting = true
	return true
}

// end records that the handshake that began at start has succeeded or failed.
func (g *growthThrottle) end(start time.Time) {
	pause := min(growthPauseFactor*(time.Since(start)-quickHandshake), maxGrowthPause)

	g.mu.Lock()
	defer g.mu.Unlock()
	g.connecting = false
	g.pausedUntil = time.Now().Add(pause)
}
