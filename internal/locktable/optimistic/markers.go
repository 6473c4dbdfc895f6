package optimistic

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Limits of a marker.
const (
	MaxMarkerValue = 64 // bytes
	MaxMarkerTTL   = 10 * time.Minute
)

// MarkerID identifies a marker. It is a hash of the marker's name, so a long name costs nothing.
type MarkerID [16]byte

// Marker is a small value that a transaction stores together with its changes to locks. A client
// that retries the transaction, through any node, finds the marker and does not repeat the changes.
type Marker struct {
	ID    MarkerID
	Value string
	// Deadline is when the marker expires, and also serves as its version. It is 0 for no marker.
	Deadline grant.Time
}

// Markers holds markers in the order in which they were set. One that has expired or been
// overwritten keeps its place until all older ones are gone. The zero value is empty.
type Markers struct {
	queue  []Marker            // its elements never change, so a snapshot can share them
	first  uint64              // the sequence number of queue[0]
	newest map[MarkerID]uint64 // sequence numbers
}

// Get returns the marker with an ID, or the zero value if there is none at now.
func (s *Markers) Get(id MarkerID, now grant.Time) Marker {
	if seq, ok := s.newest[id]; ok && s.queue[seq-s.first].Deadline > now {
		return s.queue[seq-s.first]
	}
	return Marker{}
}

// Set adds marker, which overwrites any marker with its ID.
func (s *Markers) Set(marker Marker) {
	if s.newest == nil {
		s.newest = make(map[MarkerID]uint64)
	}
	s.newest[marker.ID] = s.first + uint64(len(s.queue))
	s.queue = append(s.queue, marker)
}

// Prune drops the oldest marker for as long as it has expired or there are more than limit.
func (s *Markers) Prune(now grant.Time, limit int) {
	for len(s.queue) > 0 && (len(s.queue) > limit || s.queue[0].Deadline <= now) {
		if id := s.queue[0].ID; s.newest[id] == s.first {
			delete(s.newest, id)
		}
		s.queue = s.queue[1:]
		s.first++
	}
	if len(s.queue) == 0 {
		*s = Markers{} // frees the memory of a burst
	}
}

// All returns the markers, oldest first. Later calls do not change the result, and neither may the
// caller.
func (s *Markers) All() []Marker { return s.queue }
