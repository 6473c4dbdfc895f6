package locktable

import (
	"cmp"
	"errors"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// txnUsage is what the acquires of a Txn add to the table.
type txnUsage struct {
	locks, sessions, claims, textBytes int
	quota                              []grant.LockRequest // the acquires that count against the quota
}

// admitTxnLock rejects a change that is impossible, and otherwise adds it to usage.
func (t *Table) admitTxnLock(
	txn *command.Txn,
	item *command.TxnLock,
	usage *txnUsage,
) (outcome Outcome, rejected bool) {
	var holder *grant.Claim
	if item.GetHolders() > 0 {
		holder = t.grants.Lock(item.GetName()).Holders().First()
		changes := item.GetAcquire() != nil || item.GetRenewTtl() != 0 || item.GetRelease() > 0
		if changes && item.GetForceReason() == "" &&
			identityOf(ownerName(holder)) != identityOf(txn.GetOwner()) {
			return invalid(errors.New("the transaction changes the lease of another identity without force")), true
		}
	}
	if item.GetAcquire() == nil {
		return outcome, false
	}

	acquire := txnAcquire(txn, item)
	sessionID := item.GetAcquire().GetSession()
	if !t.isUnused(acquire.GetKey()) || (sessionID != "" && startsLease(item) && !t.isUnused(sessionID)) {
		return Outcome{Code: KeyInUse}, true
	}
	want := t.lockRequest(acquire)
	if rejection := t.checkFit(want); rejection != nil {
		return *rejection, true
	}

	usage.claims++
	usage.quota = append(usage.quota, want)
	usage.textBytes += len(acquire.GetOwner()) + len(acquire.GetMetadata())
	if sessionID != "" && startsLease(item) {
		usage.sessions++
		usage.textBytes += len(sessionOwner(txn))
	}

	switch lock := want.Lock; {
	case holder == nil && !t.grants.IsFree(want, &grant.Request{}):
		return t.heldOutcome(want, &grant.Request{}), true
	case holder == nil:
		if lock == nil {
			usage.locks++
			usage.textBytes += len(acquire.GetName())
		}
	case Mode(holder.Mode()) != Exclusive:
		return Outcome{Code: ModeMismatch}, true
	case startsLease(item): // a replacement
		if !t.Replaceable(item.GetName()) {
			return Outcome{Code: ModeMismatch}, true
		}
		usage.claims--
		usage.textBytes -= int(bytesOfClaim(holder))
		if accessTokenOf(holder.Owner()) == accessTokenOf(acquire.GetOwner()) {
			usage.quota = usage.quota[:len(usage.quota)-1]
		}
		// The remaining cases concern a reentrant acquire.
	case sharedSessionID(holder) != sessionID || lock.Size() > 0:
		return Outcome{Code: ModeMismatch}, true
	case lock.Holders().Len() >= int(t.settings.GetMaxHoldersPerLock()):
		return Outcome{Code: TooManyHolders}, true
	case holder.Session().Len()+countInSession(txn, sessionID) > int(t.settings.GetMaxKeysPerSession()):
		return Outcome{Code: TooManyKeys}, true
	}
	return outcome, false
}

// Replaceable reports whether a lock is held, and a Txn could replace its lease if it is exclusive.
func (t *Table) Replaceable(name string) bool {
	lock := t.grants.Lock(name)
	return lock != nil && lock.Holders().Len() > 0 && lock.Holders().First().SetSize() == 0 &&
		lock.Per() == 0 && lock.DelayedUntil() == 0 && !lock.Paused() && !t.grants.Related(lock)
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
