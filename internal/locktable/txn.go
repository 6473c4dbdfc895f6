package locktable

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/optimistic"
)

// Transactions exist for the Redis frontend, which must run a Lua script or a MULTI block
// atomically. It runs the script against the state that it has read, and then proposes the writes
// as a Txn, whose conditions are those reads (docs/adr/0026).
//
// A Txn changes several locks atomically, if all locks that it lists are still as its proposer read
// them. It is checked completely before anything changes:
//
//  1. A malformed command is Invalid.
//  2. If its first acquire has been applied before, it is a retry: Done, or KeySpent if that lease
//     has ended.
//  3. A lock with IfMetadata gets its current state as the condition, and keeps its change only if
//     its first holder has that metadata. Outcome.MatchedLocks lists those that match. A match under another
//     identity is a Conflict.
//  4. If a lock or a marker does not satisfy its condition, or the tickets of other transactions
//     block a change, the outcome is Conflict. Outcome.Position counts those tickets.
//  5. Each change must be possible, and all acquires together must fit the limits. A replaced lease
//     makes room for its replacement; other releases do not.
//
// Then the acquires are applied in the order of names, so that new leases get consecutive fencing
// tokens, followed by the renewals and finally the releases. A waiter is therefore never granted a
// lock in the middle of the acquires. A shared session ends when the Txn leaves it without keys.
//
// A Txn with a ticket keeps it in the queue after a Conflict, and removes it after any other
// outcome.

const (
	// MaxTxnLocks is the most locks and markers that a Txn may list. It bounds the size of the log
	// entry.
	MaxTxnLocks = 4096
)

// LockVersion identifies the state of a lock for optimistic transactions. It does not cover the
// queue.
type LockVersion struct {
	Token     uint64 // the fencing token of the first holder, or 0
	Holders   uint32
	Blocked   bool   // the lock has no holder, but a lock delay or a subtree lock blocks it
	Deadline  Time   // when the first holder's lease expires
	LastEnded uint64 // the fencing token of the newest lease in the lock's history, or 0
	Stamp     uint64 // 0 unless the lock is watched; see optimistic.Stamps
}

// Tickets is an immutable queue of the transactions that have precedence.
type Tickets = optimistic.Tickets

// TicketTTL is how long a transaction has precedence.
const TicketTTL = optimistic.TicketTTL

// Tickets returns the current queue, which is nil if it is empty.
func (t *Table) Tickets() *Tickets { return t.tickets }

// Version returns the version of a lock at now, which may be later than the table's clock: a lease
// that has expired by then does not count.
func (t *Table) Version(name string, now Time) (version LockVersion) {
	version.LastEnded = t.pastLeases.LastToken(name)
	version.Stamp = t.stamps.Of(name)
	switch summary := t.Summary(name); {
	case summary.Holders == 0:
		version.Blocked = summary.BlockedUntil > now || summary.BlockedBy.Queued || summary.BlockedBy.Deadline > now
	case summary.Deadline > now:
		version.Token = summary.Token
		version.Holders = uint32(summary.Holders)
		version.Deadline = summary.Deadline
	}
	return version
}

// Condition returns the condition that a lock has the same holders as in v. With deadline, it must
// not have been renewed either. With history, no lease may have come and gone in between, which is
// certain only for a lock with a stamp.
func (v LockVersion) Condition(name string, deadline, history bool) *command.TxnLock {
	item := &command.TxnLock{Name: name, Token: v.Token, Holders: v.Holders, Blocked: v.Blocked}
	if deadline {
		item.Deadline = new(int64(v.Deadline))
	}
	if history && v.Stamp != 0 {
		item.Stamp = new(v.Stamp)
	} else if history {
		item.LastEnded = new(v.LastEnded)
	}
	return item
}

// Satisfies reports whether v meets the condition of item.
func (v LockVersion) Satisfies(item *command.TxnLock) bool {
	return v.Token == item.GetToken() && v.Holders == item.GetHolders() && v.Blocked == item.GetBlocked() &&
		(item.Deadline == nil || v.Deadline == Time(item.GetDeadline())) &&
		(item.LastEnded == nil || v.LastEnded == item.GetLastEnded()) &&
		(item.Stamp == nil || v.Stamp == item.GetStamp())
}

// startsLease reports whether item acquires a lease with a new fencing token.
func startsLease(item *command.TxnLock) bool {
	return item.GetAcquire() != nil && (item.GetHolders() == 0 || item.GetRelease() > 0)
}

// txnAcquire returns the acquire of item, with only the fields that a Txn supports.
func txnAcquire(txn *command.Txn, item *command.TxnLock) *command.Acquire {
	acquire := item.GetAcquire()
	return &command.Acquire{
		Name:      item.GetName(),
		Key:       acquire.GetKey(),
		Ttl:       acquire.GetTtl(),
		Owner:     txn.GetOwner(),
		Metadata:  acquire.GetMetadata(),
		RequestId: acquire.GetRequestId(),
	}
}

// checkTxn returns the first rule that txn breaks, or nil.
func (t *Table) checkTxn(txn *command.Txn) error {
	if n := len(txn.GetLocks()) + len(txn.GetWatch()) + len(txn.GetMarkers()); n > MaxTxnLocks {
		return fmt.Errorf("the transaction lists %d locks, and the limit is %d", n, MaxTxnLocks)
	}
	for _, name := range txn.GetWatch() {
		if err := CheckName(t.settings, name); err != nil {
			return err
		}
	}

	var secrets []string // new keys and session IDs
	for i, item := range txn.GetLocks() {
		if i > 0 && item.GetName() <= txn.GetLocks()[i-1].GetName() {
			return errors.New("the locks of a transaction must be distinct and sorted by name")
		}
		if err := t.checkTxnLock(txn, item); err != nil {
			return err
		}
		if acquire := item.GetAcquire(); acquire != nil {
			secrets = append(secrets, acquire.GetKey())
			if acquire.GetSession() != "" && startsLease(item) {
				secrets = append(secrets, acquire.GetSession())
			}
		}
	}

	slices.Sort(secrets)
	if len(secrets) != len(slices.Compact(secrets)) {
		return errors.New("the transaction uses a lock key or session ID twice")
	}
	return checkMarkers(txn)
}

func (t *Table) checkTxnLock(txn *command.Txn, item *command.TxnLock) error {
	settings := t.settings
	if txn.GetTicket() != 0 { // the ticket stores the name
		if err := CheckName(settings, item.GetName()); err != nil {
			return err
		}
	}
	if err := errors.Join(
		checkRenewal(settings, item.GetRenewTtl(), "", 0),
		checkReason(settings, txn.GetOwner(), item.GetForceReason()),
	); err != nil {
		return err
	}

	acquire := item.GetAcquire()
	switch {
	case item.IfMetadata != nil:
		if acquire != nil || item.GetForceReason() != "" || (item.GetRenewTtl() != 0) == (item.GetRelease() > 0) {
			return errors.New("a lock that is matched by its metadata must be either renewed or released")
		}
		return nil
	case item.GetRelease() > item.GetHolders(), item.GetRenewTtl() != 0 && item.GetRelease() == item.GetHolders():
		return errors.New("the transaction releases or renews a lease that it does not expect")
	case acquire == nil:
		return nil
	case item.GetRelease() > 0 &&
		(item.GetHolders() > 1 || (acquire.GetSession() != "" && t.level < command.VersionTickets)):
		return errors.New("a transaction can replace only a single lease, and not by one in a session")
	}

	if _, ok := ParseKey(acquire.GetSession()); !ok && (acquire.GetSession() != "" || !startsLease(item)) {
		return errMalformedSession
	}
	return CheckAcquire(settings, txnAcquire(txn, item))
}

func (t *Table) txn(txn *command.Txn) Outcome {
	outcome := t.attemptTxn(txn)
	if txn.GetTicket() != 0 && outcome.Code == Conflict {
		t.tickets = t.tickets.With(txn, t.Now(), outcome.Position > 0)
	} else {
		t.tickets = t.tickets.Without(txn.GetTicket())
	}
	return outcome
}

func (t *Table) attemptTxn(txn *command.Txn) Outcome {
	if err := t.checkTxn(txn); err != nil {
		return invalid(err)
	}
	if outcome, retry := t.retriedTxn(txn); retry {
		return outcome
	}

	txn, matched, ok := t.matchMetadata(txn)
	if !ok {
		return Outcome{Code: Conflict}
	}
	if ahead := t.tickets.Ahead(txn); ahead > 0 {
		return Outcome{Code: Conflict, Position: ahead}
	}
	for _, item := range txn.GetLocks() {
		if !t.Version(item.GetName(), t.Now()).Satisfies(item) {
			return Outcome{Code: Conflict}
		}
	}
	if t.markersChanged(txn) {
		return Outcome{Code: Conflict}
	}

	var usage txnUsage
	for _, item := range txn.GetLocks() {
		if outcome, rejected := t.admitTxnLock(txn, item, &usage); rejected {
			return outcome
		}
	}
	if rejection := t.checkTxnCapacity(txn.GetOwner(), usage); rejection != nil {
		return *rejection
	}

	outcome := t.applyTxn(txn)
	outcome.Names = JoinNames(matched)
	return outcome
}

// matchMetadata returns a copy of txn in which no lock has IfMetadata, and the names of those that
// matched. ok is false if a matching lease belongs to another identity.
func (t *Table) matchMetadata(txn *command.Txn) (resolved *command.Txn, matched []string, ok bool) {
	if !slices.ContainsFunc(txn.GetLocks(), func(item *command.TxnLock) bool { return item.IfMetadata != nil }) {
		return txn, nil, true
	}

	resolved = &command.Txn{
		Owner:   txn.GetOwner(),
		Ticket:  txn.GetTicket(),
		Watch:   txn.GetWatch(),
		Markers: txn.GetMarkers(),
	}
	for _, item := range txn.GetLocks() {
		if item.IfMetadata == nil {
			resolved.Locks = append(resolved.Locks, item)
			continue
		}

		summary := t.Summary(item.GetName())
		if summary.Holders == 0 || summary.Metadata != item.GetIfMetadata() {
			continue
		}
		if identityOf(summary.Owner) != identityOf(txn.GetOwner()) || summary.Set > 0 {
			return nil, nil, false
		}

		change := t.Version(item.GetName(), t.Now()).Condition(item.GetName(), false, false)
		change.RenewTtl = item.GetRenewTtl()
		if item.GetRelease() > 0 {
			change.Release = uint32(t.HoldCount(item.GetName()))
		}
		resolved.Locks = append(resolved.Locks, change)
		matched = append(matched, item.GetName())
	}
	return resolved, matched, true
}

// retriedTxn returns the outcome of txn if it has been applied before.
func (t *Table) retriedTxn(txn *command.Txn) (outcome Outcome, retry bool) {
	i := slices.IndexFunc(txn.GetLocks(), startsLease)
	if i < 0 {
		i = slices.IndexFunc(txn.GetLocks(), func(item *command.TxnLock) bool { return item.GetAcquire() != nil })
	}
	if i < 0 {
		return outcome, false
	}

	item := txn.GetLocks()[i]
	key, _ := ParseKey(item.GetAcquire().GetKey())
	switch claim := t.grants.Find(key); {
	case claim == nil:
		return Outcome{Code: KeySpent}, t.spent.Has(key)
	case claim.Waiting() || claim.SetSize() > 0 || claim.Lock().IsTask() || claim.Lock().Name() != item.GetName():
		return Outcome{Code: KeyInUse}, true
	case startsLease(item):
		outcome.Token = claim.Token()
	}
	outcome.Code = Done
	return outcome, true
}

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

// HoldCount returns how often the first holder of a lock has acquired it reentrantly. A semaphore
// can have further holders, which have other fencing tokens.
func (t *Table) HoldCount(name string) (n int) {
	if lock := t.grants.Lock(name); lock != nil {
		first := lock.Holders().First()
		for holder := first; holder != nil && holder.Token() == first.Token(); holder = holder.Next() {
			n++
		}
	}
	return n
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

func identityOf(owner string) string {
	identity, _ := SplitOwner(owner)
	return identity
}

// sessionOwner returns the owner of the sessions that txn opens. It consists of the identity alone,
// which makes them count against the access token's quota; the leases carry the owner's name.
func sessionOwner(txn *command.Txn) string { return Verified(identityOf(txn.GetOwner()), "") }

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

// applyTxn applies a Txn that has passed all checks.
func (t *Table) applyTxn(txn *command.Txn) Outcome {
	// Find the affected leases first: once a lock has changed, its first holder may be another.
	affected := make([][]*grant.Claim, len(txn.GetLocks()))
	for i, item := range txn.GetLocks() {
		if item.GetHolders() == 0 {
			continue
		}
		hold := t.grants.Lock(item.GetName()).Holders().First()
		for range max(1, item.GetRelease()) {
			affected[i] = append(affected[i], hold)
			hold = hold.Next()
		}
	}

	outcome := Outcome{Code: Done}
	for i, item := range txn.GetLocks() {
		if item.GetAcquire() == nil {
			continue
		}
		if hold := t.acquireInTxn(txn, item, affected[i]); outcome.Token == 0 && startsLease(item) {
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
		req.TTL = 0
	}

	switch {
	case len(holders) == 0:
		return t.track(t.grants.Grant(t.lockRequest(acquire), &req))
	case !startsLease(item):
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
