package transport

import (
	"slices"
	"time"
)

// idleConns is a stack of idle connections, with the most recently used one last.
type idleConns []*Conn

// pop removes the most recently used connection and returns it, or nil if there is none.
func (s *idleConns) pop() *Conn {
	if len(*s) == 0 {
		return nil
	}

	last := len(*s) - 1
	conn := (*s)[last]
	*s = slices.Delete(*s, last, last+1)
	return conn
}

// closeOlder closes the connections that became idle at or before the given time, and returns their
// number.
func (s *idleConns) closeOlder(cutoff time.Time) int {
	closed := 0
	for closed < len(*s) && !(*s)[closed].idleSince.After(cutoff) {
		(*s)[closed].Close()
		closed++
	}
	*s = slices.Delete(*s, 0, closed)
	return closed
}
