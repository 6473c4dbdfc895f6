package locktable

import (
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file applies a Txn that has passed all checks. The acquires come first, in the order of
// names, so that new leases get consecutive fencing tokens. The renewals follow, and finally the
// releases. A waiter is therefore never granted a lock in the middle of the acquires. A shared
// session ends when the Txn leaves it without keys.

// applyTxn applies a Txn that has passed all checks.
func (t *Table) applyTxn(txn *command.Txn) Outcome {
	// Find the affected leases first: once a lock has changed, its first holder may be another.
	affected := make([][]*grant.Claim, len(txn.GetLocks()))
	for i, item := range txn.GetLocks() {
		affected[i] = t.affectedLeases(item)
	}

	outcome := Outcome{Code: Done}
	for i, item := range txn.GetLocks() {
		if item.GetAcquire() == nil {
			continue
		}
		hold := t.acquireInTxn(txn, item, affected[i])
		if outcome.Token == 0 && startsLease(item) {
			outcome.Token = hold.Token()
		}
	}

	for i, item := range txn.GetLocks() {
		if item.GetRenewTtl() != 0 {
			t.renewHold(affected[i][0].Primary(), time.Duration(item.GetRenewTtl()))
		}
	}

	for i, item := range txn.GetLocks() {
		if item.GetRelease() > 0 {
			t.releaseInTxn(txn, item, affected[i])
		}
		if item.GetTouch() {
			t.stamps.Touch(item.GetName())
		}
	}

	for _, name := range txn.GetWatch() {
		t.stamps.Watch(strings.Clone(name))
	}
	t.setMarkers(txn)
	return outcome
}

// affectedLeases returns the leases that item releases, or else the first lease of its lock, or nil
// if the lock has no holder.
func (t *Table) affectedLeases(item *command.TxnLock) (holds []*grant.Claim) {
	if item.GetHolders() == 0 {
		return nil
	}

	hold := t.grants.Lock(item.GetName()).Holders().First()
	for range max(1, item.GetRelease()) {
		holds = append(holds, hold)
		hold = hold.Next()
	}
	return holds
}

// acquireInTxn applies the acquire of item, and returns its lease. holders is the result of
// affectedLeases.
func (t *Table) acquireInTxn(txn *command.Txn, item *command.TxnLock, holders []*grant.Claim) *grant.Claim {
	acquire := txnAcquire(txn, item)
	sessionID := item.GetAcquire().GetSession()
	req := grant.Request{
		Key:       Key([]byte(acquire.GetKey())),
		TTL:       time.Duration(acquire.GetTtl()),
		RequestID: acquire.GetRequestId(),
	}
	req.Attrs.Owner = acquire.GetOwner()
	req.Attrs.Metadata = acquire.GetMetadata()
	if sessionID != "" {
		req.Session = t.grants.Session(sessionID)
		if req.Session == nil {
			req.Session = t.grants.OpenSession(Key([]byte(sessionID)), req.TTL, grant.Attrs{
				Owner:    sessionOwner(txn),
				UserData: &sessionState{opened: t.Now()},
			})
			t.countSession(req.Session, 1)
		}
		req.TTL = 0 // the lease expires with its session
	}

	switch {
	case isNewLease(item):
		return t.track(t.grants.Grant(t.lockRequest(acquire), &req))
	case isReentry(item):
		return t.track(t.grants.Reenter(holders[0], &req))
	}

	// A replacement joins the queue and is handed the lock, so that no waiter gets it in between.
	replacement := t.track(t.grants.Queue(t.lockRequest(acquire), &req, t.waitDeadlines(-1), false))
	_, successor := SplitOwner(acquire.GetOwner())
	t.cause = &grant.Cause{By: strings.Clone(successor)}
	t.grants.HandOver(holders[0], replacement)
	t.cause = nil
	return replacement
}

// sessionOwner returns the owner of the sessions that txn opens. It consists of the identity alone,
// which makes them count against the access token's quota; the leases carry the owner's name.
func sessionOwner(txn *command.Txn) string { return Verified(identityOf(txn.GetOwner()), "") }

// releaseInTxn ends those of the leases that have not ended yet, by replacement or as part of a
// multi-lock, and then their sessions if these are empty.
func (t *Table) releaseInTxn(txn *command.Txn, item *command.TxnLock, holds []*grant.Claim) {
	var live []*grant.Claim
	for _, hold := range holds {
		if t.grants.Find(hold.Key()) != nil {
			live = append(live, hold.Primary())
		}
	}

	reason := grant.Released
	if item.GetForceReason() != "" {
		reason = grant.Broken
		t.cause = &grant.Cause{By: strings.Clone(txn.GetOwner()), Reason: strings.Clone(item.GetForceReason())}
	}
	t.grants.RemoveAll(live, reason)
	t.cause = nil

	for _, hold := range holds {
		if session := hold.Session(); session != nil && session.Len() == 0 && t.grants.Session(session.ID()) == session {
			t.grants.EndSession(session, grant.Released)
		}
	}
}
