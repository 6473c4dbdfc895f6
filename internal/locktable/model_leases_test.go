package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

func (m *model) releaseCommand(cmd *command.Release) Outcome {
	claim := m.claimOn(cmd.GetKey(), cmd.GetName())
	used, ok := m.usage(cmd, claim)
	if !ok {
		return mInvalid
	}

	recorded := 0
	if claim == nil && reportsUsage(cmd) {
		recorded = m.redeem(cmd.GetKey(), used)
	}

	outcome := m.numbered(cmd.GetSession(), cmd.GetRequest(), "release", cmd.GetKey(), func() Outcome {
		if claim == nil || cmd.GetRequest() > 0 && claim.session != cmd.GetSession() {
			return m.notHeld(cmd.GetKey())
		}
		if claim.isStopping() {
			outcome := m.releaseStopping(claim)
			if reportsUsage(cmd) {
				outcome.Released = m.redeem(cmd.GetKey(), used)
			}
			return outcome
		}

		for _, member := range claim.all() {
			if permits, reported := used[member.lock]; reported {
				m.applyUsage(member, permits)
			}
		}
		return Outcome{Code: Released, Released: m.endClaims([]*mClaim{claim}, EventReleased, nil)}
	})
	outcome.Released = max(outcome.Released, recorded)
	return outcome
}

func (m *model) renewCommand(cmd *command.Renew) Outcome {
	if cmd.GetConfirmOnly() {
		return m.confirm(cmd)
	}

	if !m.okTTL(cmd.GetTtl(), true) {
		return mInvalid
	}
	if rejection := m.replaceMetadata(cmd); rejection != nil {
		return *rejection
	}

	renew := func() Outcome { return m.renew(cmd) }
	return m.numbered(cmd.GetSession(), cmd.GetRequest(), "renew", cmd.GetKey(), renew)
}

func (m *model) renew(cmd *command.Renew) Outcome {
	claim := m.claimOn(cmd.GetKey(), cmd.GetName())
	m.tellHolder(m.claim(cmd.GetKey()))
	if claim == nil || !claim.held || claim.isStopping() || cmd.GetRequest() > 0 && claim.session != cmd.GetSession() {
		return m.notHeld(cmd.GetKey())
	}
	return m.renewClaim(claim, cmd.GetTtl())
}

func (m *model) confirm(cmd *command.Renew) Outcome {
	claim := m.claimOn(cmd.GetKey(), cmd.GetName())
	if claim == nil || !claim.held || claim.isStopping() {
		return Outcome{Code: NotHeld}
	}
	m.setRequestID(claim, 0)
	return Outcome{Code: Done, Token: claim.token}
}

// replaceMetadata is the first step of a renewal. It returns the rejection, if there is one.
func (m *model) replaceMetadata(cmd *command.Renew) *Outcome {
	metadata := cmd.GetMetadata()
	claim := m.claimOn(cmd.GetKey(), cmd.GetName())
	switch {
	case !m.okText("", metadata):
		return &mInvalid
	case metadata == "" || claim == nil || !claim.held || claim.isStopping():
	case cmd.GetSession() != "" || claim.session != "" || claim.group != nil || m.onTask(claim):
		return &mInvalid
	case len(metadata) > len(claim.metadata) &&
		m.textWith("")+uint64(len(metadata)-len(claim.metadata)) > m.settings.GetMaxTextBytes():
		return &Outcome{Code: TooMuchText}
	default:
		claim.metadata = metadata
	}
	return nil
}

func (m *model) renewClaim(claim *mClaim, ttl int64) Outcome {
	m.setRequestID(claim, 0) // the client knows about the lease

	var outcome Outcome
	if session := m.session(claim.session); session != nil {
		outcome = m.renewLease(&session.ttl, &session.deadline, ttl)
	} else {
		outcome = m.renewLease(&claim.ttl, &claim.deadline, ttl)
	}

	outcome.Token = claim.token
	outcome.Mode, outcome.Slots = claim.shown()
	outcome.Ask = m.askOfHold(claim)
	if m.onTask(claim) {
		outcome.Task = m.taskInfo(m.taskOf(claim))
	}
	return outcome
}

func (m *model) renewLease(ttl *time.Duration, deadline *Time, asked int64) Outcome {
	if asked > 0 {
		*ttl = time.Duration(asked)
	}
	*deadline = m.now.Add(*ttl)
	return Outcome{Code: Renewed, TTL: *ttl, Deadline: *deadline}
}

func (m *model) renewSessionCommand(cmd *command.RenewSession) Outcome {
	if !m.okTTL(cmd.GetTtl(), true) {
		return mInvalid
	}

	renew := func() Outcome { return m.renewSession(cmd) }
	if m.usableSession(cmd.GetId()) == nil {
		return renew() // only shared sessions store replies
	}
	return m.numbered(cmd.GetId(), cmd.GetRequest(), "renew session", cmd.GetId(), renew)
}

func (m *model) renewSession(cmd *command.RenewSession) Outcome {
	if session := m.usableSession(cmd.GetId()); session != nil {
		return m.renewLease(&session.ttl, &session.deadline, cmd.GetTtl())
	}

	if claim := m.claim(cmd.GetId()); claim != nil && claim.session == "" && claim.held && !claim.isStopping() {
		m.setRequestID(claim, 0)
		outcome := m.renewLease(&claim.ttl, &claim.deadline, cmd.GetTtl())
		outcome.Ask = m.askOfHold(claim)
		return outcome
	}
	return m.unlessBroken(cmd.GetId(), NoSession)
}

func (m *model) endSessionCommand(cmd *command.EndSession) Outcome {
	if session := m.session(cmd.GetId()); session != nil {
		return Outcome{Code: Ended, Released: m.endSession(session, EventReleased)}
	}
	if claim := m.claim(cmd.GetId()); claim != nil && claim.session == "" {
		if claim.isStopping() {
			return m.releaseStopping(claim)
		}
		return Outcome{Code: Ended, Released: m.endClaims([]*mClaim{claim}, EventReleased, nil)}
	}
	return Outcome{Code: NoSession}
}

// firstDeadline returns when a private lease that is being granted expires.
func (m *model) firstDeadline(claim *mClaim) Time {
	if m.level >= legacy.VersionDelivery && claim.awaitsDelivery && claim.requestID != 0 {
		return m.now.Add(min(claim.ttl, time.Minute))
	}
	return m.now.Add(claim.ttl)
}

func (m *model) deliver(cmd *command.Deliver) Outcome {
	claim := m.claim(cmd.GetKey())
	if claim == nil || !claim.held || claim.isStopping() {
		return Outcome{Code: NotHeld}
	}

	if claim.session == "" {
		claim.deadline = max(claim.deadline, claim.since.Add(claim.ttl))
	}

	outcome := Outcome{Code: Done, Token: claim.token, TTL: claim.ttl, Deadline: claim.deadline}
	if session := m.session(claim.session); session != nil {
		outcome.TTL = session.ttl
		outcome.Deadline = session.deadline
	}

	if m.onTask(claim) {
		task := m.taskOf(claim)
		claim.requestID = 0
		if !task.reserved {
			task.replaced = nil
			m.dismissAll(task, EventTaskOutdated, task.outdates)
		}
		outcome.Task = m.taskInfo(task)
	}
	return outcome
}

// undelivered reports whether the task claim, which may be nil, has not been sent to its client.
func (m *model) undelivered(claim *mClaim) bool {
	if m.level < legacy.VersionDelivery || claim == nil || claim.requestID == 0 {
		return false
	}
	return claim.inSession == nil || claim.inSession.deadline <= claim.since.Add(claim.inSession.ttl)
}

func (m *model) rollBack(key string, requestID uint64, takesLease func(*mClaim) bool) Outcome {
	claim := m.claim(key)
	if claim == nil || requestID == 0 ||
		claim.requestID != requestID || (claim.held && !takesLease(claim)) {
		return Outcome{Code: Done}
	}

	if claim.isStopping() {
		m.releaseStopping(claim)
		return Outcome{Code: Done}
	}

	m.drop(claim)
	if m.onTask(claim) && claim.held {
		m.endAttempt(claim, EventTaskTakenBack)
	} else if m.onTask(claim) {
		m.taskEvent(EventTaskCancelled, claim)
	} else if claim.held {
		for _, member := range claim.all() {
			m.applyUsage(member, 0)
			m.event(EventReleased, member)
			m.rememberHold(member, EventReleased, false)
		}
	} else {
		m.emitEach(EventCancelled, claim)
	}
	m.serve(claim.locks()...)
	return Outcome{Code: Done}
}

func (m *model) poll(cmd *command.Poll) Outcome {
	for _, key := range cmd.GetKeys() {
		if claim := m.claim(key); claim != nil && !claim.held {
			claim.grace = m.now.Add(time.Duration(m.settings.GetWaiterGrace()))
		}
	}
	return Outcome{Code: Done}
}

func (m *model) openSession(cmd *command.OpenSession) Outcome {
	id := cmd.GetId()
	if !okKey(id) || !m.okTTL(cmd.GetTtl(), false) || !m.okText(cmd.GetOwner(), cmd.GetMetadata()) {
		return mInvalid
	}
	if session := m.usableSession(id); session != nil {
		return Outcome{Code: Opened, TTL: session.ttl, Deadline: session.deadline}
	}

	switch {
	case m.claim(id) != nil:
		return Outcome{Code: KeyInUse}
	case m.isSpent(id), m.session(id) != nil:
		return Outcome{Code: KeySpent}
	case len(m.sessions) >= int(m.settings.GetMaxSessions()):
		return Outcome{Code: TooManySessions}
	case m.textWith("")+uint64(len(cmd.GetOwner())+len(cmd.GetMetadata())) > m.settings.GetMaxTextBytes():
		return Outcome{Code: TooMuchText}
	}

	ttl := time.Duration(cmd.GetTtl())
	session := &mSession{
		id:       id,
		seq:      m.nextSeq(),
		ttl:      ttl,
		deadline: m.now.Add(ttl),
		opened:   m.now,
		owner:    cmd.GetOwner(),
		metadata: cmd.GetMetadata(),
	}
	m.sessions = append(m.sessions, session)
	return Outcome{Code: Opened, TTL: ttl, Deadline: session.deadline}
}
