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
	// have space for all strings and for up to 3<<16 claims of less than 220 bytes each. The
	// formula allows only for 200, but cannot be lowered, because clusters may have stored this
	// value. The 1<<24 in maxRecordBytes pays for the other 20 bytes.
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

// CheckSettings validates settings. Every field of version 1 must be set, because settings are
// replaced as a whole.
func CheckSettings(settings *command.Settings) error {
	if settings == nil {
		return errors.New("settings are missing")
	}

	for _, setting := range []struct {
		name  string
		value int64
	}{
		{"max_ttl", settings.GetMaxTtl()},
		{"max_wait", settings.GetMaxWait()},
		{"max_lock_delay", settings.GetMaxLockDelay()},
		{"waiter_grace", settings.GetWaiterGrace()},
		{"spent_retention", settings.GetSpentRetention()},
	} {
		if setting.value < int64(MinTTL) || setting.value > int64(maxDuration) {
			return fmt.Errorf("setting %s must be between %v and %v", setting.name, MinTTL, maxDuration)
		}
	}

	for _, setting := range []struct {
		name  string
		value uint64
		most  uint64
	}{
		{"max_spent", uint64(settings.GetMaxSpent()), 1 << 26},
		{"max_locks", uint64(settings.GetMaxLocks()), 1 << 30},
		{"max_waiters_per_lock", uint64(settings.GetMaxWaitersPerLock()), 1 << 16},
		{"max_sessions", uint64(settings.GetMaxSessions()), 1 << 30},
		{"max_keys_per_session", uint64(settings.GetMaxKeysPerSession()), 1 << 24},
		{"max_replies_per_session", uint64(settings.GetMaxRepliesPerSession()), 1 << 12},
		{"max_name", uint64(settings.GetMaxName()), maxStringLimit},
		{"max_owner", uint64(settings.GetMaxOwner()), maxStringLimit},
		{"max_metadata", uint64(settings.GetMaxMetadata()), maxStringLimit},
		{"max_slots", uint64(settings.GetMaxSlots()), 1 << 30},
		{"max_holders_per_lock", uint64(settings.GetMaxHoldersPerLock()), 1 << 16},
		{"max_claims", uint64(settings.GetMaxClaims()), 1 << 30},
		{"max_text_bytes", settings.GetMaxTextBytes(), maxTextBytes},
	} {
		if setting.value < 1 || setting.value > setting.most {
			return fmt.Errorf("setting %s must be between 1 and %d", setting.name, setting.most)
		}
	}
	return checkOptionalSettings(settings)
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
func MaxSet(settings *command.Settings) int { return orDefault(settings.GetMaxSet(), defaultMaxSet) }

// MaxTasks returns the maximum number of task records.
func MaxTasks(settings *command.Settings) int {
	return orDefault(settings.GetMaxTasks(), defaultMaxTasks)
}

// MaxResult returns the maximum size in bytes of a task's result, error or progress, and of a
// reason.
func MaxResult(settings *command.Settings) int {
	return orDefault(settings.GetMaxResult(), defaultMaxResult)
}

// MaxHistory returns the total number of past leases that are retained.
func MaxHistory(settings *command.Settings) int {
	return orDefault(settings.GetMaxHistory(), defaultMaxHistory)
}

// MaxHistoryPerLock returns the number of past leases that are retained per lock.
func MaxHistoryPerLock(settings *command.Settings) int {
	return orDefault(settings.GetMaxHistoryPerLock(), defaultMaxHistoryPerLock)
}

// HistoryRetention returns how long past leases are retained.
func HistoryRetention(settings *command.Settings) time.Duration {
	if retention := settings.GetHistoryRetention(); retention != 0 {
		return time.Duration(retention)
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
func historyTextLimit(settings *command.Settings) uint64 { return settings.GetMaxTextBytes() / 8 }

// withDefaults returns a copy of settings with the defaults of version 2 filled in.
func withDefaults(settings *command.Settings) *command.Settings {
	if settings == nil {
		return nil
	}

	filled := proto.CloneOf(settings)
	filled.MaxSet = uint32(MaxSet(settings))
	filled.MaxTasks = uint32(MaxTasks(settings))
	filled.MaxResult = uint32(MaxResult(settings))
	filled.MaxHistory = uint32(MaxHistory(settings))
	filled.MaxHistoryPerLock = uint32(MaxHistoryPerLock(settings))
	filled.HistoryRetention = int64(HistoryRetention(settings))
	return filled
}

// checkOptionalSettings validates the fields of version 2, which may be 0.
func checkOptionalSettings(settings *command.Settings) error {
	for _, setting := range []struct {
		name        string
		value, most uint32
	}{
		{"max_set", settings.GetMaxSet(), maxMaxSet},
		{"max_tasks", settings.GetMaxTasks(), 1 << 30},
		{"max_result", settings.GetMaxResult(), maxStringLimit},
		{"max_history", settings.GetMaxHistory(), 1 << 26},
		{"max_history_per_lock", settings.GetMaxHistoryPerLock(), 1 << 16},
	} {
		if setting.value > setting.most {
			return fmt.Errorf("setting %s must be between 1 and %d, or 0 for the default", setting.name, setting.most)
		}
	}

	if retention := settings.GetHistoryRetention(); retention != 0 &&
		(retention < int64(MinTTL) || retention > int64(maxDuration)) {
		return fmt.Errorf("setting history_retention must be between %v and %v, or 0 for the default",
			MinTTL, maxDuration)
	}
	return nil
}
