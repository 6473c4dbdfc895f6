package locktable

import (
	"cmp"
	"slices"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

func (m *model) okTTL(ttl int64, mayBeZero bool) bool {
	return ttl >= 0 && ttl <= m.settings.GetMaxTtl() && (mayBeZero || ttl > 0)
}

func (m *model) okText(owner, metadata string) bool {
	return len(owner) <= int(m.settings.GetMaxOwner()) &&
		len(metadata) <= int(m.settings.GetMaxMetadata()) &&
		utf8.ValidString(owner) && utf8.ValidString(metadata)
}

func (m *model) okName(name string) bool {
	if name == "" || name == "." || name == ".." ||
		len(name) > int(m.settings.GetMaxName()) ||
		!utf8.ValidString(name) {
		return false
	}
	for _, char := range name {
		if unicode.IsControl(char) {
			return false
		}
	}
	return true
}

// mInvalid rejects a command. The tests do not compare the wording.
var mInvalid = Outcome{Code: Invalid, Detail: "a rule was broken"}

func okKey(key string) bool {
	_, ok := ParseKey(key)
	return ok
}

func (m *model) okAcquire(cmd *command.Acquire) bool {
	shared := cmd.GetSession() != ""
	switch {
	case !m.okLocks(cmd), !okKey(cmd.GetKey()),
		shared && !okKey(cmd.GetSession()), cmd.GetKey() == cmd.GetSession():
	case shared && cmd.GetTtl() != 0,
		!shared && !m.okTTL(cmd.GetTtl(), false),
		!shared && cmd.GetRequest() != 0:
	case cmd.GetWait() > m.settings.GetMaxWait(), cmd.GetPolledFor() != 0 && !m.okPolling(cmd):
	case cmd.GetHeadStart() < 0,
		cmd.GetHeadStart() > int64(3660*24*time.Hour),
		(cmd.GetHeadStart() > 0 || cmd.GetTree()) && cmd.GetPolledFor() != 0:
	case cmd.GetLockDelay() < 0, cmd.GetLockDelay() > m.settings.GetMaxLockDelay():
	case !m.okText(cmd.GetOwner(), cmd.GetMetadata()):
	default:
		return true
	}
	return false
}

func (m *model) okPolling(cmd *command.Acquire) bool {
	alone := cmd.GetSession() == "" && cmd.GetSet() == nil &&
		cmd.GetMode() == Exclusive && cmd.GetTake() < 2
	return alone &&
		cmd.GetPolledFor() > 0 &&
		cmd.GetPolledFor() <= m.settings.GetMaxWait() &&
		cmd.GetWait() > 0 &&
		cmd.GetWait() <= int64(time.Second)
}

// numbered runs apply at most once per sequence number of a shared session.
func (m *model) numbered(sessionID string, request uint64, op, key string, apply func() Outcome) Outcome {
	session := m.session(sessionID)
	if request == 0 {
		return apply()
	}
	if session == nil {
		return m.noSession(sessionID)
	}

	stored, outcome := m.reply(session, request, op, key)
	if outcome.Code != Done {
		return outcome
	}
	if stored == nil {
		outcome = apply()
		m.remember(session, mReply{request, op, key, outcome.Code, outcome.Released})
		return outcome
	}

	if stored.code == Renewed && m.claim(key).isStopping() {
		session.replies = slices.DeleteFunc(session.replies, func(r mReply) bool { return r.request == request })
		return m.numbered(sessionID, request, op, key, apply)
	}

	switch stored.code {
	case Renewed:
		return Outcome{Code: Renewed, TTL: session.ttl, Deadline: session.deadline}
	case KeySpent, Broken:
		outcome = m.unlessBroken(key, stored.code)
	default:
		outcome = Outcome{Code: stored.code}
	}
	outcome.Released = stored.released
	return outcome
}

// reply looks up a stored reply. The outcome is Done if the request can proceed.
func (m *model) reply(session *mSession, request uint64, op, key string) (*mReply, Outcome) {
	for i, reply := range session.replies {
		if reply.request != request {
			continue
		}
		if reply.op != op || reply.key != key {
			return nil, Outcome{Code: RequestMismatch}
		}
		return &session.replies[i], Outcome{Code: Done}
	}

	if request <= session.forgotten {
		return nil, Outcome{Code: RequestTooOld}
	}
	return nil, Outcome{Code: Done}
}

func (m *model) remember(session *mSession, reply mReply) {
	session.replies = append(session.replies, reply)
	slices.SortFunc(session.replies, func(a, b mReply) int { return cmp.Compare(a.request, b.request) })
	for len(session.replies) > int(m.settings.GetMaxRepliesPerSession()) {
		session.forgotten = session.replies[0].request
		session.replies = session.replies[1:]
	}
}

func (m *model) configure(cmd *command.Configure) Outcome {
	settings := cmd.GetSettings()
	for _, value := range []int64{
		settings.GetMaxTtl(),
		settings.GetMaxWait(),
		settings.GetMaxLockDelay(),
		settings.GetWaiterGrace(),
		settings.GetSpentRetention(),
		int64(settings.GetMaxSpent()),
		int64(settings.GetMaxLocks()),
		int64(settings.GetMaxWaitersPerLock()),
		int64(settings.GetMaxSessions()),
		int64(settings.GetMaxKeysPerSession()),
		int64(settings.GetMaxRepliesPerSession()),
		int64(settings.GetMaxName()),
		int64(settings.GetMaxOwner()),
		int64(settings.GetMaxMetadata()),
		int64(settings.GetMaxSlots()),
		int64(settings.GetMaxHoldersPerLock()),
		int64(settings.GetMaxClaims()),
		int64(settings.GetMaxTextBytes()),
	} {
		if value <= 0 {
			return mInvalid
		}
	}

	if settings.GetHistoryRetention() < 0 {
		return mInvalid
	}

	m.settings = settings
	m.pruneMarkers()
	m.pruneReceipts()
	m.forgetSpent()
	m.pruneHistory()
	return Outcome{Code: Done}
}
