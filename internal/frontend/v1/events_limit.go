package v1

import (
	"fmt"
	"maps"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
)

// streamCounts counts and limits the open event streams. The zero value is ready to use.
type streamCounts struct {
	mu      sync.Mutex // guards all below
	total   int
	byToken map[string]int // see [Frontend.StreamsByToken]
}

// StreamsByToken returns the number of open event streams by the name of their access token,
// without zeros. The empty name stands for all callers that have no access token.
func (s *Frontend) StreamsByToken() map[string]int {
	s.streams.mu.Lock()
	defer s.streams.mu.Unlock()
	return maps.Clone(s.streams.byToken)
}

// add counts a new stream, or fails if there are too many.
func (s *streamCounts) add(tokenName string) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	own := s.byToken[tokenName]
	switch {
	case s.total >= maxEventStreams:
		return apierr.New(httpserver.CodeTooManyStreams, fmt.Sprintf(
			"This node has reached its maximum of %d event streams. Retry later, or on another node.", maxEventStreams))
	case s.total >= sharedEventStreams && own >= ownEventStreams:
		return apierr.New(httpserver.CodeTooManyStreams, fmt.Sprintf(
			"This node has %d event streams, and %d of them are yours. Close unused streams, or retry on another node.",
			s.total, own))
	}

	if s.byToken == nil {
		s.byToken = map[string]int{}
	}
	s.total++
	s.byToken[tokenName]++
	return nil
}

// remove undoes a successful add.
func (s *streamCounts) remove(tokenName string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.total--
	s.byToken[tokenName]--
	if s.byToken[tokenName] == 0 {
		delete(s.byToken, tokenName)
	}
}
