package locktable

import (
	"cmp"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file models stopping leases and EndSessions.

// mark returns the mark of the claim, which may be nil, or nil if it is not stopping.
func (c *mClaim) mark() *Stop {
	if c == nil {
		return nil
	}
	return c.all()[0].stop
}

func (c *mClaim) isStopping() bool { return c.mark() != nil }

func mMark(by, reason string) *Stop {
	mark := &Stop{}
	mark.By = by
	mark.Reason = reason
	return mark
}

// stopLeases marks the leases that have no mark, and returns the latest deadline of all.
func (m *model) stopLeases(leases []*mClaim, mark *Stop) (latest Time) {
	for _, lease := range leases {
		_, deadline := m.ttlAndDeadline(lease)
		latest = max(latest, deadline)
		if lease.isStopping() {
			continue
		}

		lease.stop = mark
		for _, member := range lease.all() {
			if m.onTask(member) {
				m.taskEvent(EventTaskStopping, member)
			} else {
				m.touch(member.lock)
				m.event(EventStopping, member)
			}
			m.events[len(m.events)-1].By = mark.By
			m.events[len(m.events)-1].Reason = mark.Reason
		}
	}
	return latest
}

// breakAndStop is the rest of a Break with Stop, which has selected the leases.
func (m *model) breakAndStop(cmd *command.Break, leases []*mClaim) Outcome {
	text := ""
	for _, lease := range leases {
		if !lease.isStopping() {
			text += cmd.GetOwner() + cmd.GetReason()
		}
	}
	if !m.fits("", text) {
		return Outcome{Code: TooMuchText}
	}

	deadline := m.stopLeases(leases, mMark(cmd.GetOwner(), cmd.GetReason()))
	return Outcome{Code: Released, Released: len(leases), Deadline: deadline}
}

// forgetAndStop is the rest of a ForgetTask with Stop, which has found a claimant.
func (m *model) forgetAndStop(claimant *mClaim) Outcome {
	mark := mMark("", "the task was deleted")
	mark.DeletesTask = true
	deadline := m.stopLeases([]*mClaim{claimant}, mark)
	claimant.stop = mark // even if it was stopping already
	return Outcome{Code: Done, Deadline: deadline}
}

// stopAttempt is a ControlTask with the action stop.
func (m *model) stopAttempt(cmd *command.ControlTask) Outcome {
	if !m.okName(cmd.GetName()) || cmd.GetOwner() == "" || !m.okText(cmd.GetOwner(), "") || cmd.GetToken() == 0 {
		return mInvalid
	}

	task := m.task(cmd.GetName())
	if task == nil {
		return Outcome{Code: NoTask}
	}
	claimant := m.claimant(task)
	if claimant == nil || claimant.token != cmd.GetToken() || claimant.isStopping() && claimant.stop.DeletesTask {
		return Outcome{Code: TaskChanged, Task: m.taskInfo(task)}
	}

	if cmd.GetNow() {
		m.cause = mCause{cmd.GetOwner(), cmd.GetReason()}
		m.endClaims([]*mClaim{claimant}, EventExpired, nil)
		m.cause = mCause{}
		return Outcome{Code: Done}
	}
	if !claimant.isStopping() && !m.fits("", cmd.GetOwner()+cmd.GetReason()) {
		return Outcome{Code: TooMuchText}
	}
	return Outcome{Code: Done, Deadline: m.stopLeases([]*mClaim{claimant}, mMark(cmd.GetOwner(), cmd.GetReason()))}
}

// recordStop gives a task the error of an attempt that is ending, if an operator has stopped its claim.
func (m *model) recordStop(task *mTask, claim *mClaim) {
	cause := m.cause
	if cause == (mCause{}) && claim.isStopping() {
		cause = mCause{claim.stop.By, claim.stop.Reason}
	}
	if cause == (mCause{}) || m.level < legacy.VersionStopErrors {
		return
	}

	task.text = "stopped by " + cmp.Or(DisplayOwner(cause.by), "an operator")
	if cause.reason != "" {
		task.text += ": " + cause.reason
	}
}

// tellHolder notes that a renewal of the claim, which may be nil, has been refused.
func (m *model) tellHolder(claim *mClaim) {
	if claim.isStopping() && claim.session != "" && claim.fixedDeadline == 0 {
		claim.fixedDeadline = m.session(claim.session).deadline
	}
}

// releaseStopping ends a stopping lease at its holder's request.
func (m *model) releaseStopping(claim *mClaim) Outcome {
	outcome := m.notHeld(claim.key)
	m.endClaims([]*mClaim{claim}, EventReleased, nil)
	return outcome
}

func (m *model) hasStoppingLease(session, lock string) bool {
	return slices.ContainsFunc(m.holders(lock), func(c *mClaim) bool { return c.session == session && c.isStopping() })
}

// usableSession returns the shared session unless it is stopping.
func (m *model) usableSession(id string) *mSession {
	if session := m.session(id); session != nil && !session.stopping {
		return session
	}
	return nil
}

func mAccessToken(owner string) string { return strings.Split(mIdentity(owner), " ")[0] }

// endSessions does all the work in one batch, because the model's tables are small.
func (m *model) endSessions(cmd *command.EndSessions) Outcome {
	outcome := Outcome{Code: Ended}
	mark := mMark("", "its access token's sessions were ended")
	canStop := m.level >= legacy.VersionStopping
	if canStop {
		m.endClaimsOfAccessToken(cmd, mark, &outcome)
	}

	byID := func(a, b *mSession) int { return cmp.Compare(a.id, b.id) }
	for _, session := range slices.SortedFunc(slices.Values(m.sessions), byID) {
		if mAccessToken(session.owner) != cmd.GetAccessToken() {
			continue
		}
		outcome.Released++
		if !canStop || cmd.GetNow() {
			m.endSession(session, EventExpired)
			continue
		}

		m.endClaims(slices.DeleteFunc(m.claimsOf(session.id), func(c *mClaim) bool { return c.held }), EventCancelled, nil)
		leases := slices.DeleteFunc(m.claimsOf(session.id), func(c *mClaim) bool { return c != c.all()[0] })
		if len(leases) == 0 {
			m.endSession(session, EventExpired)
			continue
		}
		session.stopping = true
		outcome.Deadline = max(outcome.Deadline, m.stopLeases(leases, mark))
	}
	return outcome
}

// endClaimsOfAccessToken handles the waiters for locks, the waiters for tasks, the leases and the task
// claims, in that order.
func (m *model) endClaimsOfAccessToken(cmd *command.EndSessions, mark *Stop, outcome *Outcome) {
	for _, kind := range []struct {
		isLease, isTask bool
		ending          EventKind
	}{
		{false, false, EventCancelled},
		{false, true, EventCancelled},
		{true, false, EventBroken},
		{true, true, EventExpired},
	} {
		var claims []*mClaim
		for _, claim := range m.claims {
			if claim == claim.all()[0] && claim.held == kind.isLease && m.onTask(claim) == kind.isTask &&
				mAccessToken(m.effectiveOwner(claim)) == cmd.GetAccessToken() {
				claims = append(claims, claim)
			}
		}
		slices.SortFunc(claims, func(a, b *mClaim) int {
			return cmp.Or(cmp.Compare(a.lock, b.lock), cmp.Compare(a.grantOrder, b.grantOrder), cmp.Compare(a.queueOrder, b.queueOrder))
		})

		for _, claim := range claims {
			if claim.session == "" {
				outcome.Released++
			}
		}
		if kind.isLease && !cmd.GetNow() {
			outcome.Deadline = max(outcome.Deadline, m.stopLeases(claims, mark))
			continue
		}
		m.cause = mCause{reason: mark.Reason}
		m.endClaims(claims, kind.ending, nil)
		m.cause = mCause{}
	}
}
