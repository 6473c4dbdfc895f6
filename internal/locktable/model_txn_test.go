package locktable

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// The model of Conditional and Txn. It builds them from the model's other commands.

func mIdentity(owner string) string {
	if identity, _, ok := strings.Cut(owner, "\x1f"); ok {
		return identity
	}
	return ""
}

func (m *model) conditional(cmd *command.Conditional) Outcome {
	acquire := cmd.GetIfFree()
	if !m.okName(cmd.GetName()) ||
		!m.okTTL(cmd.GetTtl(), acquire == nil) ||
		acquire != nil && (acquire.GetName() != cmd.GetName() || acquire.GetWait() != 0) {
		return mInvalid
	}

	for _, holder := range m.holders(cmd.GetName()) {
		switch {
		case holder.metadata != cmd.GetMetadata() ||
			holder.session != "" ||
			holder.group != nil ||
			holder.isStopping() ||
			mIdentity(holder.owner) != cmd.GetIdentity():
		case holder.key == acquire.GetKey():
			return m.acquire(acquire)
		case cmd.GetTtl() > 0:
			return m.renewClaim(holder, cmd.GetTtl())
		default:
			return m.releaseCommand(&command.Release{Key: holder.key})
		}
	}

	if acquire != nil {
		return m.acquire(acquire)
	}
	if version := m.version(cmd.GetName()); version.Holders == 0 && !version.Blocked {
		return Outcome{Code: NotHeld}
	}
	return Outcome{Code: Held, Holder: m.holder(cmd.GetName()), BlockedBy: m.blockerOfName(cmd.GetName())}
}

func (m *model) version(name string) (version LockVersion) {
	if past := m.History(name, 1); len(past) > 0 {
		version.LastEnded = past[0].Token
	}
	version.Stamp = m.stamps[name]

	holders := m.holders(name)
	version.Holders = uint32(len(holders))
	if version.Holders == 0 {
		version.Blocked = m.block(name) != nil || m.blockerOfName(name) != nil
		return version
	}

	version.Blocked = holders[0].isStopping()
	version.Token = holders[0].token
	_, version.Deadline = m.ttlAndDeadline(holders[0])
	return version
}

// isAsRead reports whether the lock of item is in the state that the transaction expects.
func (m *model) isAsRead(item *command.TxnLock) bool {
	actual := m.version(item.GetName())
	expected := actual
	expected.Token, expected.Holders, expected.Blocked = item.GetToken(), item.GetHolders(), item.GetBlocked()
	if item.Deadline != nil {
		expected.Deadline = Time(item.GetDeadline())
	}
	if item.LastEnded != nil {
		expected.LastEnded = item.GetLastEnded()
	}
	if item.Stamp != nil {
		expected.Stamp = item.GetStamp()
	}
	return actual == expected
}

// mTxnAcquire returns the acquire of item, without the fields that a transaction ignores.
func mTxnAcquire(txn *command.Txn, item *command.TxnLock) *command.Acquire {
	given := item.GetAcquire()
	acquire := &command.Acquire{Name: item.GetName(), Owner: txn.GetOwner()}
	acquire.Key, acquire.Ttl = given.GetKey(), given.GetTtl()
	acquire.Metadata, acquire.RequestId = given.GetMetadata(), given.GetRequestId()
	return acquire
}

// mStartsLease reports whether item acquires a lock other than by reentering it.
func mStartsLease(item *command.TxnLock) bool {
	reenters := item.GetHolders() > 0 && item.GetRelease() == 0
	return item.GetAcquire() != nil && !reenters
}

// mCountInSession returns the number of the transaction's acquires that name the session.
func mCountInSession(txn *command.Txn, session string) int {
	isElsewhere := func(item *command.TxnLock) bool { return item.GetAcquire().GetSession() != session }
	return len(slices.DeleteFunc(slices.Clone(txn.GetLocks()), isElsewhere))
}

// mSessionOwner returns the owner of a session that txn opens: only the verified part of its own.
func mSessionOwner(txn *command.Txn) string {
	if identity := mIdentity(txn.GetOwner()); identity != "" {
		return identity + "\x1f"
	}
	return ""
}

func (m *model) okTxn(txn *command.Txn) bool {
	seen := map[string]bool{}
	for i, item := range txn.GetLocks() {
		switch {
		case i > 0 && item.GetName() <= txn.GetLocks()[i-1].GetName():
			return false
		case !m.okTTL(item.GetRenewTtl(), true), !m.okCause(txn.GetOwner(), item.GetForceReason()):
			return false
		case txn.GetTicket() != 0 && !m.okName(item.GetName()):
			return false
		case item.IfMetadata != nil:
			if item.GetAcquire() != nil ||
				item.GetForceReason() != "" ||
				(item.GetRenewTtl() > 0) == (item.GetRelease() > 0) {
				return false
			}
			continue
		case item.GetRelease() > item.GetHolders(),
			item.GetRenewTtl() > 0 && item.GetRelease() == item.GetHolders():
			return false
		case item.GetAcquire() == nil:
			continue
		}

		key := item.GetAcquire().GetKey()
		session := item.GetAcquire().GetSession()
		switch {
		case !m.okAcquire(mTxnAcquire(txn, item)), seen[key], session != "" && !okKey(session):
			return false
		case item.GetRelease() > 0 &&
			(item.GetHolders() > 1 || (session != "" && m.level < legacy.VersionTickets)),
			!mStartsLease(item) && session == "":
			return false
		}

		seen[key] = true
		if mStartsLease(item) && session != "" {
			if seen[session] {
				return false
			}
			seen[session] = true
		}
	}
	return m.okMarkers(txn) &&
		!slices.ContainsFunc(txn.GetWatch(), func(name string) bool { return !m.okName(name) })
}

func (m *model) attemptTxn(txn *command.Txn) Outcome {
	if !m.okTxn(txn) {
		return mInvalid
	}

	var acquires []*command.TxnLock // new leases first
	for _, wantNew := range []bool{true, false} {
		for _, item := range txn.GetLocks() {
			if item.GetAcquire() != nil && mStartsLease(item) == wantNew {
				acquires = append(acquires, item)
			}
		}
	}

	if len(acquires) > 0 {
		item := acquires[0]
		switch claim := m.claim(item.GetAcquire().GetKey()); {
		case claim == nil && m.isSpent(item.GetAcquire().GetKey()), claim.isStopping():
			return Outcome{Code: KeySpent}
		case claim == nil:
		case !claim.held || claim.group != nil || m.onTask(claim) || claim.lock != item.GetName():
			return Outcome{Code: KeyInUse}
		case mStartsLease(item):
			return Outcome{Code: Done, Token: claim.token}
		default:
			return Outcome{Code: Done}
		}
	}

	txn, matched := m.matchMetadata(txn)
	if txn == nil {
		return Outcome{Code: Conflict}
	}
	if ahead := m.ticketsAhead(txn); ahead > 0 {
		return Outcome{Code: Conflict, Position: ahead}
	}

	for _, item := range txn.GetLocks() {
		if !m.isAsRead(item) {
			return Outcome{Code: Conflict}
		}
	}

	for _, marker := range txn.GetMarkers() {
		if m.marker(marker.GetId()).until != Time(marker.GetDeadline()) {
			return Outcome{Code: Conflict}
		}
	}

	for _, item := range txn.GetLocks() {
		if outcome := m.rejectTxnLock(txn, item); outcome != nil {
			return *outcome
		}
	}
	if code := m.txnOverLimit(txn, acquires); code != Done {
		return Outcome{Code: code}
	}

	outcome := m.applyTxn(txn)
	outcome.Names = strings.Join(matched, "\n")
	return outcome
}

func (m *model) rejectTxnLock(txn *command.Txn, item *command.TxnLock) *Outcome {
	name := item.GetName()
	holders := m.holders(item.GetName())
	changes := item.GetAcquire() != nil || item.GetRenewTtl() > 0 || item.GetRelease() > 0
	if len(holders) > 0 && changes && holders[0].isStopping() {
		return &mInvalid
	}
	if len(holders) > 0 &&
		changes &&
		item.GetForceReason() == "" &&
		mIdentity(m.effectiveOwner(holders[0])) != mIdentity(txn.GetOwner()) {
		return &mInvalid
	}
	if item.GetAcquire() == nil {
		return nil
	}

	used := func(secret string) bool {
		return m.claim(secret) != nil || m.session(secret) != nil || m.isSpent(secret)
	}
	acquire := m.limited(mTxnAcquire(txn, item))
	session := item.GetAcquire().GetSession()
	m.arrive(&command.Acquire{})

	switch {
	case used(acquire.GetKey()), mStartsLease(item) && session != "" && used(session):
		return &Outcome{Code: KeyInUse}
	case m.checkFit(name, acquire) != nil:
		return m.checkFit(name, acquire)
	case len(holders) == 0 && !m.grantableNow(name, acquire):
		return new(m.heldOnRetry(acquire))
	case len(holders) == 0:
	case holders[0].mode != Exclusive:
		return &Outcome{Code: ModeMismatch}
	case mStartsLease(item):
		if holders[0].group != nil || acquire.GetPer() > 0 || m.block(name) != nil ||
			m.paused(name) || mRelated(m.trees(), name) {
			return &Outcome{Code: ModeMismatch}
		}
	case holders[0].session != session || acquire.GetSlots() > 0:
		return &Outcome{Code: ModeMismatch}
	case len(holders) >= int(m.settings.GetMaxHoldersPerLock()):
		return &Outcome{Code: TooManyHolders}
	case len(m.claimsOf(session))+mCountInSession(txn, session) > int(m.settings.GetMaxKeysPerSession()):
		return &Outcome{Code: TooManyKeys}
	}
	return nil
}

// txnOverLimit returns the first limit that the acquires exceed together, or Done.
func (m *model) txnOverLimit(txn *command.Txn, acquires []*command.TxnLock) Code {
	var locks, sessions, claims, text int
	for _, item := range acquires {
		text += len(txn.GetOwner()) + len(item.GetAcquire().GetMetadata())
		if !m.known(item.GetName()) {
			locks++
			text += len(item.GetName())
		}
		if mStartsLease(item) && item.GetAcquire().GetSession() != "" {
			sessions++
			text += len(mSessionOwner(txn))
		}

		claims++
		if item.GetRelease() > 0 {
			old := m.holders(item.GetName())[0]
			claims--
			text -= len(old.owner) + len(old.metadata) + mPermitText(old.take)
		}
	}

	switch settings := m.settings; {
	case locks > 0 && m.Stats().Locks+locks > int(settings.GetMaxLocks()):
		return TooManyLocks
	case sessions > 0 && len(m.sessions)+sessions > int(settings.GetMaxSessions()):
		return TooManySessions
	case claims > 0 && len(m.claims)+claims > int(settings.GetMaxClaims()):
		return TooManyKeys
	case text > 0 && m.textWith("")+uint64(text) > settings.GetMaxTextBytes():
		return TooMuchText
	}
	return Done
}

func (m *model) applyTxn(txn *command.Txn) Outcome {
	holders := map[string][]*mClaim{}
	for _, item := range txn.GetLocks() {
		holders[item.GetName()] = m.holders(item.GetName())
	}

	outcome := Outcome{Code: Done}
	for _, item := range txn.GetLocks() {
		if item.GetAcquire() != nil {
			m.acquireInTxn(txn, item)
			if mStartsLease(item) {
				outcome.Token = cmp.Or(outcome.Token, m.claim(item.GetAcquire().GetKey()).token)
			}
		}
	}

	for _, item := range txn.GetLocks() {
		if item.GetRenewTtl() > 0 {
			m.renewClaim(holders[item.GetName()][0].all()[0], item.GetRenewTtl())
		}
	}

	for _, item := range txn.GetLocks() {
		released := holders[item.GetName()][:item.GetRelease()]
		kind := EventReleased
		var live []*mClaim
		for _, claim := range released {
			if slices.Contains(m.claims, claim) {
				live = append(live, claim.all()[0])
			}
		}

		if item.GetForceReason() != "" {
			kind = EventBroken
			m.cause = mCause{txn.GetOwner(), item.GetForceReason()}
		}
		m.endClaims(live, kind, nil)
		m.cause = mCause{}

		for _, claim := range released {
			if session := m.session(claim.session); session != nil && len(m.claimsOf(session.id)) == 0 {
				m.endSession(session, EventReleased)
			}
		}
		if item.GetTouch() {
			m.touch(item.GetName())
		}
	}

	for _, name := range txn.GetWatch() {
		m.watch(name)
	}

	for _, marker := range txn.GetMarkers() {
		if marker.GetTtl() > 0 {
			m.markers = append(m.markers, mMarker{
				id:    string(marker.GetId()),
				value: string(marker.GetValue()),
				until: m.now + Time(marker.GetTtl()),
			})
			m.pruneMarkers()
		}
	}
	return outcome
}

// acquireInTxn applies an acquire whose limits have been checked.
func (m *model) acquireInTxn(txn *command.Txn, item *command.TxnLock) {
	limits := m.settings
	defer func() { m.settings = limits }()
	m.settings = proto.CloneOf(limits)
	m.settings.MaxClaims = 1 << 30
	m.settings.MaxWaitersPerLock = 1 << 30
	m.settings.MaxTextBytes = 1 << 40

	acquire := mTxnAcquire(txn, item)
	if session := item.GetAcquire().GetSession(); session != "" {
		m.openSession(&command.OpenSession{Id: session, Ttl: acquire.GetTtl(), Owner: mSessionOwner(txn)})
		acquire.Session = session
		acquire.Ttl = 0
	}

	if item.GetRelease() == 0 {
		m.acquire(acquire)
		return
	}

	old := m.holders(item.GetName())[0]
	acquire = m.limited(acquire)
	m.arrive(&command.Acquire{})

	claim := m.newClaim(acquire, item.GetName(), acquire)
	m.fixKind(claim)
	claim.seq = m.nextSeq()
	m.enqueue(claim)
	m.claims = append(m.claims, claim)
	m.attach(claim, acquire)

	m.settings = limits
	m.cause = mCause{by: strings.TrimPrefix(txn.GetOwner(), mIdentity(txn.GetOwner())+"\x1f")}
	m.successor = claim
	m.endClaims([]*mClaim{old}, EventHandedOver, nil)
	m.cause = mCause{}
}
