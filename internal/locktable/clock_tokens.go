package locktable

import "time"

// This file makes fencing tokens rise with the wall clock. A counter alone would start again after
// a lost volume, or repeat after a start from an old copy. The clock is the one thing that the
// successor of a lost cluster shares with it.
//
// A reading raises the last fencing token to the number of ticks since 2026. Between readings, the
// fencing tokens are consecutive, and so fall behind the clock unless there is more than one grant
// per tick. For example:
//
//	time      event                                   last fencing token
//	12:00:00  a reading                               T, the ticks at that time
//	12:00:10  500 grants since then                   T + 500
//	12:00:11  an empty server starts, with a reading  T + 1,100,000
//
// None of these constants may ever change: a later release could start below an earlier one.
const (
	// ClockOrigin is 2026-01-01 UTC in Unix nanoseconds. A clock that shows an earlier time is wrong.
	ClockOrigin int64 = offsetOrigin * int64(time.Millisecond)
	// tokenTick is the time in which the clock raises the fencing tokens by one.
	tokenTick = 10 * time.Microsecond
	// maxClockToken is as far as readings raise the fencing tokens, so that a clock that keeps
	// jumping back and forth cannot use them up.
	maxClockToken = maxToken / 2
)

// ticksAt returns the number of ticks from ClockOrigin to a wall-clock time, or 0 for an earlier
// time.
func ticksAt(wall int64) uint64 {
	return uint64((max(wall, ClockOrigin) - ClockOrigin) / int64(tokenTick))
}

// raiseTokens raises the last fencing token for a reading of the time wall, which has moved the wall
// clock forward by step ticks.
//
// The step matters if the fencing tokens are already ahead of the clock, as they are after a restore.
// A server that starts from an old copy of such a state finds its wall clock behind by the age of the
// copy, and so skips the fencing tokens that can have been granted meanwhile.
func (t *Table) raiseTokens(wall int64, step uint64) {
	wanted := max(ticksAt(wall), t.grants.LastToken()+step)
	t.grants.SkipTokens(min(wanted, maxClockToken))
}
