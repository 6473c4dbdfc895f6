package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file handles the time between a grant and its response, in which the client may have gone.

// MaxFirstTTL is the longest that a grant to a waiter lasts unless it is delivered or renewed. It
// bounds the time for which a waiter that has died blocks a lock.
const MaxFirstTTL = time.Minute

// claimOfRequest returns the claim of key if it still belongs to the given request, or nil.
func (t *Table) claimOfRequest(key string, requestID uint64) *grant.Claim {
	if claim := t.anyClaimOf("", key); claim != nil && requestID != 0 && claim.RequestID() == requestID {
		return claim
	}
	return nil
}

func (t *Table) abandon(cmd *command.Abandon) Outcome {
	claim := t.claimOfRequest(cmd.GetKey(), cmd.GetRequestId())
	if claim != nil && (claim.Waiting() || t.level < legacy.VersionFinalGrants) {
		t.rollBack(claim)
	}
	return Outcome{Code: Done}
}

func (t *Table) revoke(cmd *command.Revoke) Outcome {
	claim := t.claimOfRequest(cmd.GetKey(), cmd.GetRequestId())
	if claim != nil && (claim.Waiting() || claim.Session() == nil) {
		t.rollBack(claim)
	}
	return Outcome{Code: Done}
}

// rollBack removes the claim without spending its key, so that the client can retry with it.
func (t *Table) rollBack(claim *grant.Claim) {
	if claim.Waiting() {
		t.grants.Remove(claim, grant.Cancelled, false)
	} else {
		t.grants.Remove(claim, grant.Released, false)
	}
}

func (t *Table) deliver(cmd *command.Deliver) Outcome {
	hold := t.claimOf("", cmd.GetKey())
	if hold == nil || hold.Waiting() {
		return Outcome{Code: NotHeld}
	}

	t.grants.ExtendToFullTTL(hold)
	if hold.Lock().IsTask() {
		t.markDelivered(hold, 0)
		if record := t.tasks.Of(hold.Lock()); !record.Reserved() {
			t.tasks.Confirm(record)
		}
	}

	outcome := Outcome{Code: Done, Token: hold.Token(), Task: t.tasks.InfoOf(hold)}
	outcome.TTL, outcome.Deadline = hold.TTLAndDeadline()
	return outcome
}

// isUndelivered reports whether the claim, which may be nil, is a task claim that has not been sent
// to its client, and whose client has given no sign of life since.
func (t *Table) isUndelivered(claim *grant.Claim) bool {
	if t.level < legacy.VersionDelivery || claim == nil || claim.RequestID() == 0 {
		return false
	}
	// A client that has renewed its session since the grant may have found the claim in it.
	session := claim.Session()
	return session == nil || session.Deadline() <= claim.Since().Add(session.TTL())
}

// enableDelivery switches to legacy.VersionDelivery. The nodes have sent the running task claims
// without a Deliver, so those count as delivered.
func (t *Table) enableDelivery() {
	t.grants.LimitFirstDeadlines(MaxFirstTTL)
	for _, record := range t.tasks.All() {
		if claimant := record.Claimant(); claimant != nil {
			t.markDelivered(claimant, 0)
		}
	}
}
