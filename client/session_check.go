package client

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
)

// This file checks a session's locks after each of its renewals, which reports neither a force-release
// nor a request to release a lock. The checks use the application's connections.

// beginCheck returns the work that follows a renewal, or nil if that is already waiting for its turn.
// Checks that have started may overlap, so one that gets no response does not delay the next.
func (s *Session) beginCheck() (check func()) {
	if s.awaitsCheck.Swap(true) {
		return nil
	}

	return func() {
		s.awaitsCheck.Store(false)
		if _, ended := s.validity.state(); ended != nil {
			return
		}
		s.unreleased.retry(s.client)

		s.mu.Lock()
		held := slices.Collect(maps.Keys(s.leases))
		s.mu.Unlock()
		if len(held) > 0 {
			s.checkLeases(held)
		}
	}
}

// sessionListing is the response to GET /v1/sessions/{id}. It has one entry for each lock key.
type sessionListing struct {
	KeyCount int `json:"key_count"`
	Locks    []struct {
		Held  bool     `json:"held"`
		Token uint64   `json:"token"`
		Asked *askJSON `json:"asked"`
	} `json:"locks"`
}

// checkLeases finds the leases in held that an operator has broken or that another client has asked
// for.
//
// It gives up after one TTL. That is enough for the listing and a probe however slow the server is,
// because the session itself survives only if two round trips fit into its TTL.
func (s *Session) checkLeases(held []*Lease) {
	ttl := s.renewal.currentTTL()
	ctx, stop := s.validity.with(s.client.ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, ttl)
	defer cancel()
	uselessAfter := s.client.clock.now().add(ttl)

	var listing sessionListing
	req := &request{method: http.MethodGet, path: sessionPath(s.id), retryTimeout: ttl, keepsFirstAttempt: true}
	res := s.client.do(ctx, req, func(body []byte) bool {
		return json.Unmarshal(body, &listing) == nil && listing.Locks != nil
	})
	if res.response == nil || !s.recordListing(res.response.sent) {
		return
	}

	// The listing has no lock keys, and leases can share a fencing token, so they must be counted. For
	// example, the session holds {a, b} and has reentered a. If b is force-released, the fencing
	// token is still listed, but only once.
	missing := map[uint64]int{}
	for _, lease := range held {
		missing[lease.token]++
	}
	asked := map[uint64]*askJSON{}
	for _, lock := range listing.Locks {
		if lock.Held {
			missing[lock.Token]--
			asked[lock.Token] = cmp.Or(lock.Asked, asked[lock.Token])
		}
	}

	// A truncated listing may just omit the lock, so only a complete one is a reason to probe.
	isComplete := listing.KeyCount <= len(listing.Locks)
	for _, lease := range held {
		lease.asks.deliver(asked[lease.token])
		if isComplete && missing[lease.token] > 0 && lease.validity.check() == nil {
			s.probe(ctx, lease, uselessAfter)
		}
	}
}

// recordListing reports whether the listing that was requested at the given instant is the newest
// so far. An older one could bring back a release request that has been replaced.
func (s *Session) recordListing(sent instant) (isNewest bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listedAt = max(s.listedAt, sent)
	return s.listedAt == sent
}

// probe renews one lease by its lock key to find out whether it is lost. Its absence from the
// listing does not prove that, because the application may have unlocked it meanwhile.
func (s *Session) probe(ctx context.Context, lease *Lease, uselessAfter instant) {
	res := lease.renewal.renewAlone(ctx, uselessAfter, func(instant, *grantResponse) {})
	if res.problem != nil && res.err == nil && res.problem.Is(ErrLost) {
		lease.validity.end(both(ErrLost, res.problem))
	}
}
