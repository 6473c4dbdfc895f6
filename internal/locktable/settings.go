package locktable

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// The default limits of the lock table, which a Configure can change, and its fixed limits. The
// frontends define their own limits on headers, bodies and connections.
const (
	day = 24 * time.Hour

	defaultMaxTTL         = 366 * day
	defaultMaxWait        = 366 * day
	defaultMaxLockDelay   = time.Hour
	defaultWaiterGrace    = 15 * time.Second
	defaultSpentRetention = 10 * time.Minute
	defaultMaxSpent       = 1 << 18
	defaultMaxLocks       = 2_000_000
	defaultMaxWaiters     = 20_000
	defaultMaxHolders     = 20_000
	defaultMaxClaims      = 4_000_000
	defaultMaxTextBytes   = 512 << 20
	defaultMaxSessions    = 1_000_000
	defaultMaxKeys        = 10_000
	defaultMaxReplies     = 64
	defaultMaxName        = 512
	defaultMaxOwner       = 256
	defaultMaxMetadata    = 4 << 10
	defaultMaxSlots       = 1_000_000

	// MinTTL is the shortest TTL. Frontends round shorter values up.
	MinTTL = time.Millisecond
	// MaxPollingWait is the longest wait of a polling client, which can overtake waiters.
	MaxPollingWait = time.Second
	// PollingWeight is the factor by which Acquire.PolledFor counts towards the queue position.
	PollingWeight = grant.PollingWeight

	// maxDuration bounds durations in settings, so that adding one to the clock cannot overflow.
	maxDuration = 100 * 366 * day
	// A lock with all its claims is one snapshot record, whose size is limited. The record must
	// have space for all strings and for up to 3<<16 claims of less than 220 bytes each.
	maxTextBytes = 1<<30 - 3<<16*200
	// maxMaxSet bounds Settings.MaxSet, because examining one lock of a set examines all of them.
	maxMaxSet = 1024
	// MaxRate is the largest size of a rate limit. It exceeds that of other semaphores because its
	// permits have no numbers. The window is at most maxPer.
	MaxRate = 1_000_000_000
	maxPer  = 366 * day
	// Many strings of this length must fit in one log entry.
	maxStringLimit = 64 << 10
)

// DefaultSettings returns a new copy of the default limits. The fields of version 2 are 0, which
// selects their defaults, so that a version 1 cluster can use the result.
func DefaultSettings() *command.Settings {
	return &command.Settings{
		MaxTtl:               int64(defaultMaxTTL),
		MaxWait:              int64(defaultMaxWait),
		MaxLockDelay:         int64(defaultMaxLockDelay),
		WaiterGrace:          int64(defaultWaiterGrace),
		SpentRetention:       int64(defaultSpentRetention),
		MaxSpent:             defaultMaxSpent,
		MaxLocks:             defaultMaxLocks,
		MaxWaitersPerLock:    defaultMaxWaiters,
		MaxSessions:          defaultMaxSessions,
		MaxKeysPerSession:    defaultMaxKeys,
		MaxRepliesPerSession: defaultMaxReplies,
		MaxName:              defaultMaxName,
		MaxOwner:             defaultMaxOwner,
		MaxMetadata:          defaultMaxMetadata,
		MaxSlots:             defaultMaxSlots,
		MaxHoldersPerLock:    defaultMaxHolders,
		MaxClaims:            defaultMaxClaims,
		MaxTextBytes:         defaultMaxTextBytes,
	}
}

// CheckSettings validates s. Every field of version 1 must be set, because settings are replaced as
// a whole.
func CheckSettings(s *command.Settings) error {
	if s == nil {
		return errors.New("settings are missing")
	}
	for _, d := range []struct {
		name  string
		value int64
	}{
		{"max_ttl", s.GetMaxTtl()},
		{"max_wait", s.GetMaxWait()},
		{"max_lock_delay", s.GetMaxLockDelay()},
		{"waiter_grace", s.GetWaiterGrace()},
		{"spent_retention", s.GetSpentRetention()},
	} {
		if d.value < int64(MinTTL) || d.value > int64(maxDuration) {
			return fmt.Errorf("setting %s must be between %v and %v", d.name, MinTTL, maxDuration)
		}
	}
	for _, n := range []struct {
		name  string
		value uint64
		most  uint64
	}{
		{"max_spent", uint64(s.GetMaxSpent()), 1 << 26},
		{"max_locks", uint64(s.GetMaxLocks()), 1 << 30},
		{"max_waiters_per_lock", uint64(s.GetMaxWaitersPerLock()), 1 << 16},
		{"max_sessions", uint64(s.GetMaxSessions()), 1 << 30},
		{"max_keys_per_session", uint64(s.GetMaxKeysPerSession()), 1 << 24},
		{"max_replies_per_session", uint64(s.GetMaxRepliesPerSession()), 1 << 12},
		{"max_name", uint64(s.GetMaxName()), maxStringLimit},
		{"max_owner", uint64(s.GetMaxOwner()), maxStringLimit},
		{"max_metadata", uint64(s.GetMaxMetadata()), maxStringLimit},
		{"max_slots", uint64(s.GetMaxSlots()), 1 << 30},
		{"max_holders_per_lock", uint64(s.GetMaxHoldersPerLock()), 1 << 16},
		{"max_claims", uint64(s.GetMaxClaims()), 1 << 30},
		{"max_text_bytes", s.GetMaxTextBytes(), maxTextBytes},
	} {
		if n.value < 1 || n.value > n.most {
			return fmt.Errorf("setting %s must be between 1 and %d", n.name, n.most)
		}
	}
	return checkOptionalSettings(s)
}

// SameSettings reports whether a and b are equal after applying defaults.
func SameSettings(a, b *command.Settings) bool { return proto.Equal(withDefaults(a), withDefaults(b)) }

// The defaults of the settings that version 2 added. A field of 0 selects them, so they must never
// change: all servers must interpret the same settings alike.
const (
	defaultMaxSet            = 64
	defaultMaxTasks          = 1_000_000
	defaultMaxResult         = 16 << 10
	defaultMaxHistory        = 100_000
	defaultMaxHistoryPerLock = 32
	defaultHistoryRetention  = 7 * day
)

// MaxSet returns the maximum number of locks in one acquire.
func MaxSet(s *command.Settings) int { return orDefault(s.GetMaxSet(), defaultMaxSet) }

// MaxTasks returns the maximum number of task records.
func MaxTasks(s *command.Settings) int { return orDefault(s.GetMaxTasks(), defaultMaxTasks) }

// MaxResult returns the maximum size in bytes of a task's result, error or progress, and of a
// reason.
func MaxResult(s *command.Settings) int { return orDefault(s.GetMaxResult(), defaultMaxResult) }

// MaxHistory returns the total number of past leases that are retained.
func MaxHistory(s *command.Settings) int { return orDefault(s.GetMaxHistory(), defaultMaxHistory) }

// MaxHistoryPerLock returns the number of past leases that are retained per lock.
func MaxHistoryPerLock(s *command.Settings) int {
	return orDefault(s.GetMaxHistoryPerLock(), defaultMaxHistoryPerLock)
}

// HistoryRetention returns how long past leases are retained.
func HistoryRetention(s *command.Settings) time.Duration {
	if d := s.GetHistoryRetention(); d != 0 {
		return time.Duration(d)
	}
	return defaultHistoryRetention
}

func orDefault(n uint32, standard int) int {
	if n != 0 {
		return int(n)
	}
	return standard
}

// historyTextLimit returns the bytes available for the strings of past leases and, separately, for
// the reasons of broken keys. Neither counts against MaxTextBytes, so they never cause a rejection.
func historyTextLimit(s *command.Settings) uint64 { return s.GetMaxTextBytes() / 8 }

// withDefaults returns a copy of s with the defaults of version 2 filled in.
func withDefaults(s *command.Settings) *command.Settings {
	if s == nil {
		return nil
	}
	c := proto.CloneOf(s)
	c.MaxSet, c.MaxTasks, c.MaxResult = uint32(MaxSet(s)), uint32(MaxTasks(s)), uint32(MaxResult(s))
	c.MaxHistory, c.MaxHistoryPerLock = uint32(MaxHistory(s)), uint32(MaxHistoryPerLock(s))
	c.HistoryRetention = int64(HistoryRetention(s))
	return c
}

// checkOptionalSettings validates the fields of version 2, which may be 0.
func checkOptionalSettings(s *command.Settings) error {
	for _, n := range []struct {
		name        string
		value, most uint32
	}{
		{"max_set", s.GetMaxSet(), maxMaxSet},
		{"max_tasks", s.GetMaxTasks(), 1 << 30},
		{"max_result", s.GetMaxResult(), maxStringLimit},
		{"max_history", s.GetMaxHistory(), 1 << 26},
		{"max_history_per_lock", s.GetMaxHistoryPerLock(), 1 << 16},
	} {
		if n.value > n.most {
			return fmt.Errorf("setting %s must be between 1 and %d, or 0 for the default", n.name, n.most)
		}
	}
	if d := s.GetHistoryRetention(); d != 0 && (d < int64(MinTTL) || d > int64(maxDuration)) {
		return fmt.Errorf("setting history_retention must be between %v and %v, or 0 for the default", MinTTL, maxDuration)
	}
	return nil
}
