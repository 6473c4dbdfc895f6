package locktable

import (
	"cmp"
	"errors"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file checks that the changes of a Txn are possible, once its conditions are known to hold. A
// Txn must not fail halfway, so nothing may be left for applyTxn to check. admitTxnLock checks each
// item on its own and adds up what it needs, and checkTxnCapacity then checks the sum. For example,
// if the table has room for 2 more locks, a Txn that would add 3 gets none of them.

// txnUsage is what the acquires of a Txn add to the table.
type txnUsage struct {
	locks, sessions, claims, textBytes int
	quota                              []grant.LockRequest // the acquires that count against the quota
}

// add adds the acquire of item, which requests want. holder is the lock's first holder, or nil.
func (u *txnUsage) add(txn *command.Txn, item *command.TxnLock, want grant.LockRequest, holder *grant.Claim) {
	u.textBytes += len(txn.GetOwner()) + len(item.GetAcquire().GetMetadata())
	if want.Lock == nil {
		u.locks++
		u.textBytes += len(item.GetName())
	}
	if opensSession(item) {
		u.sessions++
		u.textBytes += len(sessionOwner(txn))
	}

	if !isReplacement(item) {
		u.claims++
		u.quota = append(u.quota, want)
		return
	}

	// A replaced lease makes room in the table, but frees only its own access token's quota.
	u.textBytes -= int(bytesOfClaim(holder))
	if accessTokenOf(holder.Owner()) != accessTokenOf(txn.GetOwner()) {
		u.quota = append(u.quota, want)
	}
}

// admitTxnLock rejects a change that is impossible, and otherwise adds it to usage. The lock must
// satisfy the condition of item.
//
// It checks the identity of the first holder only. So the proposer must not release more than that
// holder's reentrant leases (HoldCount): on a shared lock or a semaphore, the leases after those
// may belong to anyone. The condition of item fixes the number of holders, but not HoldCount, so
// the proposer cannot safely release several leases of a shared lock.
func (t *Table) admitTxnLock(txn *command.Txn, item *command.TxnLock, usage *txnUsage) *Outcome {
	var holder *grant.Claim
	if item.GetHolders() > 0 {
		holder = t.grants.Lock(item.GetName()).Holders().First()
		changesLease := item.GetAcquire() != nil || item.GetRenewTtl() != 0 || item.GetRelease() > 0
		if changesLease && t.grants.IsStopping(holder) {
			return new(invalid(errors.New("the transaction changes a lease that is stopping")))
		}
		isForced := item.GetForceReason() != ""
		if changesLease && !isForced && identityOf(ownerName(holder)) != identityOf(txn.GetOwner()) {
			return new(invalid(errors.New("the transaction changes the lease of another identity without force")))
		}
	}

	acquire := item.GetAcquire()
	if acquire == nil {
		return nil // renewals and releases are always possible, and need no space
	}
	if !t.isUnused(acquire.GetKey()) || (opensSession(item) && !t.isUnused(acquire.GetSession())) {
		return &Outcome{Code: KeyInUse}
	}
	want := t.lockRequest(txnAcquire(txn, item))
	if rejection := t.checkFit(want); rejection != nil {
		return rejection
	}

	switch {
	case isNewLease(item):
		if !t.grants.IsFree(want, &grant.Request{}) {
			return new(t.heldOutcome(want, &grant.Request{}))
		}
	case isReplacement(item):
		if Mode(holder.Mode()) != Exclusive || !t.Replaceable(item.GetName()) {
			return &Outcome{Code: ModeMismatch}
		}
	case isReentry(item):
		if rejection := t.checkReentry(txn, acquire.GetSession(), holder); rejection != nil {
			return rejection
		}
	}

	usage.add(txn, item, want, holder)
	return nil
}

// checkReentry checks that txn can acquire the lock of holder again, in the given session.
func (t *Table) checkReentry(txn *command.Txn, sessionID string, holder *grant.Claim) *Outcome {
	lock := holder.Lock()
	switch {
	case Mode(holder.Mode()) != Exclusive || sharedSessionID(holder) != sessionID || lock.Size() > 0:
		return &Outcome{Code: ModeMismatch}
	case lock.Holders().Len() >= int(t.settings.GetMaxHoldersPerLock()):
		return &Outcome{Code: TooManyHolders}
	case holder.Session().Len()+countInSession(txn, sessionID) > int(t.settings.GetMaxKeysPerSession()):
		return &Outcome{Code: TooManyKeys}
	}
	return nil
}

// Replaceable reports whether a lock is held, and a Txn could replace its lease if it is exclusive.
func (t *Table) Replaceable(name string) bool {
	lock := t.grants.Lock(name)
	return lock != nil && lock.Holders().Len() > 0 && lock.Holders().First().SetSize() == 0 &&
		lock.Per() == 0 && lock.DelayedUntil() == 0 && !lock.Paused() && !t.grants.Related(lock) &&
		!t.grants.IsStopping(lock.Holders().First())
}

// countInSession returns how many acquires of txn belong to a session.
func countInSession(txn *command.Txn, sessionID string) (n int) {
	for _, item := range txn.GetLocks() {
		if item.GetAcquire().GetSession() == sessionID {
			n++
		}
	}
	return n
}

// isUnused reports whether a well-formed lock key or session ID is neither in use nor spent.
func (t *Table) isUnused(secret string) bool {
	key, _ := ParseKey(secret)
	return t.grants.Find(key) == nil && t.grants.Session(secret) == nil && !t.spent.Has(key)
}

// checkTxnCapacity checks usage against the server's limits and the quotas of owner.
func (t *Table) checkTxnCapacity(owner string, usage txnUsage) *Outcome {
	rejection := cmp.Or(
		t.checkNewLocks(usage.locks),
		t.checkNewSessions(usage.sessions),
		t.checkNewClaims(usage.claims),
	)
	if rejection != nil {
		return rejection
	}

	quotaRejection := cmp.Or(
		t.checkQuota(&grant.Request{Attrs: grant.Attrs{Owner: owner}}, usage.quota, false),
		t.checkSessionQuota(owner, usage.sessions),
	)
	if usage.textBytes <= 0 {
		return quotaRejection
	}
	return cmp.Or(t.checkTextSpace(usage.textBytes), quotaRejection)
}
