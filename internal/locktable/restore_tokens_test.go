package locktable

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// backupTime is 365 days after the start of 2026.
var backupTime = time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)

const (
	oneDay        = 24 * time.Hour
	backupTicks   = 3_153_600_000_000
	backupMillis  = 31_536_000_000
	leadOfBackup  = backupTicks + 1<<39 // in epoch 3, before its middle
	millisPerHour = 3_600_000
	ticksPerHour  = 360_000_000
)

// readClock gives the table a reading, as a leader does with its first entry.
func readClock(table *Table, wall time.Time) {
	table.Apply(table.Now(), []*command.Command{command.FromCalendar(&command.Calendar{At: wall.UnixNano()})})
}

func TestRestoreStartsAnEpochOnlyIfTheClockIsNotEnough(t *testing.T) {
	anHourLater := backupTime.Add(time.Hour)
	const anHourIntoEpoch = backupMillis + millisPerHour

	for name, test := range map[string]struct {
		level      uint32
		wall       time.Time // of the backup; zero if it has none
		last       uint64    // the last fencing token, if it is beyond the clock
		now        time.Time
		leastEpoch uint64
		want       uint64
	}{
		"an ordinary restore":       {12, backupTime, 0, anHourLater, 0, leadOfBackup},
		"a backup with a lead":      {12, backupTime, leadOfBackup, anHourLater, 0, leadOfBackup},
		"a machine centuries ahead": {12, backupTime, 0, backupTime.AddDate(500, 0, 0), 0, leadOfBackup},
		"the epoch reached":         {12, backupTime, 0, anHourLater, 3, leadOfBackup},

		"a higher epoch":                    {12, backupTime, 0, anHourLater, 4, 4<<40 + anHourIntoEpoch + backupTicks},
		"a much higher epoch":               {12, backupTime, 0, anHourLater, 100, 100<<40 + anHourIntoEpoch + backupTicks},
		"an epoch beyond the clock's reach": {12, backupTime, 0, anHourLater, 5000, 5000<<40 + anHourIntoEpoch},
		"a backup beyond the lead":          {12, backupTime, leadOfBackup + 1, anHourLater, 0, 4<<40 + anHourIntoEpoch + backupTicks},
		"a backup without a clock":          {12, time.Time{}, 0, anHourLater, 0, 2<<40 + anHourIntoEpoch},
		"two clocks before 2026":            {12, time.Unix(60, 0), 0, time.Unix(120, 0), 0, 2 << 40},

		"the time of the backup":    {12, backupTime, 0, backupTime, 0, leadOfBackup},
		"a machine an hour behind":  {12, backupTime, 0, backupTime.Add(-time.Hour), 0, leadOfBackup - ticksPerHour},
		"a machine in 1970":         {12, backupTime, 0, time.Unix(60, 0), 0, leadOfBackup - 1<<37 - backupMillis},
		"a slow machine and a lead": {12, backupTime, leadOfBackup, backupTime, 4, 4<<40 + backupMillis + backupTicks},
		"a backup from 2036":        {12, backupTime.AddDate(9, 0, 0), 0, backupTime, 0, 30<<40 + backupMillis + 3652*24*ticksPerHour},

		"a backup of version 11":         {11, backupTime, 0, anHourLater, 0, leadOfBackup + ticksPerHour},
		"version 11 without a clock":     {11, time.Time{}, 0, anHourLater, 0, leadOfBackup + ticksPerHour},
		"version 11 in epoch 2":          {11, backupTime, 2 << 40, anHourLater, 0, leadOfBackup + ticksPerHour},
		"version 11 in epoch 3":          {11, backupTime, 3 << 40, anHourLater, 4, 4<<40 + anHourIntoEpoch},
		"version 11 and a higher epoch":  {11, backupTime, 0, anHourLater, 100, 100<<40 + anHourIntoEpoch},
		"version 11 on a slow machine":   {11, backupTime, 0, backupTime, 0, leadOfBackup},
		"version 11 in 1970":             {11, backupTime, 0, time.Unix(60, 0), 0, leadOfBackup - 1<<37 - backupMillis},
		"version 11, slow, in an epoch":  {11, backupTime, 0, backupTime, 100, 100<<40 + backupMillis},
		"version 11 and centuries ahead": {11, backupTime, 0, backupTime.AddDate(500, 0, 0), 0, math.MaxInt64/10_000 + 1<<39},
	} {
		t.Run(name, func(t *testing.T) {
			table := New(testSettings())
			table.raiseLevel(test.level)
			if !test.wall.IsZero() {
				readClock(table, test.wall)
			}
			table.grants.SkipTokens(test.last)

			epoch, err := table.RaiseTokensAfterRestore(test.now, test.leastEpoch)

			if got := table.Stats().LastToken; err != nil || got != test.want || epoch != test.want>>40 {
				t.Errorf("got the last fencing token %d, the epoch %d and the error %v; want %d", got, epoch, err, test.want)
			}
		})
	}
}

func TestRestoreFailsAfterTheLastEpoch(t *testing.T) {
	table := newTable(testSettings())
	table.grants.SkipTokens(MaxEpoch << epochBits)

	if _, err := table.RaiseTokensAfterRestore(backupTime, 0); !errors.Is(err, ErrNoEpoch) {
		t.Errorf("got the error %v, want %v", err, ErrNoEpoch)
	}
}

func TestRestoreRequiresAnEpochThatASecondRestoreWouldNotOutrank(t *testing.T) {
	for name, test := range map[string]struct {
		level uint32
		last  uint64 // in epoch 3
		after time.Duration
	}{
		"version 11 beyond the lead": {11, 3 << epochBits, time.Hour},
		"a slow machine and a lead":  {12, leadOfBackup - restoreLead/2, -time.Hour},
	} {
		for _, leastEpoch := range []uint64{0, 3} {
			table := New(testSettings())
			table.raiseLevel(test.level)
			readClock(table, backupTime)
			table.grants.SkipTokens(test.last)

			if _, err := table.RaiseTokensAfterRestore(backupTime.Add(test.after), leastEpoch); !errors.Is(err, ErrEpochRequired) {
				t.Errorf("%s, with the epoch %d: got the error %v, want %v", name, leastEpoch, err, ErrEpochRequired)
			}
		}
	}
}

// startFromBackup restores a backup of the table, and starts the new cluster, both some time after
// backupTime.
func startFromBackup(t *testing.T, table *Table, after time.Duration, leastEpoch uint64) *Table {
	t.Helper()
	restored, err := snapshotRestore(table)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := restored.RaiseTokensAfterRestore(backupTime.Add(after), leastEpoch); err != nil {
		t.Fatal(err)
	}
	readClock(restored, backupTime.Add(after))
	return restored
}

// startFromCopy starts a copy of the table some time after backupTime.
func startFromCopy(t *testing.T, table *Table, after time.Duration) *Table {
	t.Helper()
	copied, err := snapshotRestore(table)
	if err != nil {
		t.Fatal(err)
	}
	readClock(copied, backupTime.Add(after))
	return copied
}

// A restart adds its downtime in ticks, so a second restore must count the time in ticks too.
func TestSecondRestoreOfVersion11OutranksTheFirst(t *testing.T) {
	backup := New(testSettings())
	backup.raiseLevel(11)
	readClock(backup, backupTime)

	first := startFromBackup(t, backup, time.Hour, 0)
	first.raiseLevel(12)
	first = startFromCopy(t, first, time.Hour+time.Minute) // after a minute of downtime
	second := startFromBackup(t, backup, 2*time.Hour, 0)

	if last, next := grantOnce(t, first, 1), grantOnce(t, second, 1); next <= last {
		t.Errorf("the fencing token %d follows %d", next, last)
	}
}

// Each row has a cluster that is lost, and its successor. The rows in which the fencing tokens fall are
// the limits of S3 in docs/concepts/guarantees.md.
func TestFencingTokensAfterALossOfState(t *testing.T) {
	const hour = time.Hour
	empty := newTable(testSettings())
	original := startFromCopy(t, empty, 0)
	restored := startFromBackup(t, original, hour, 0)
	inEpoch100 := startFromBackup(t, original, hour, 100)
	laterInEpoch100 := startFromCopy(t, inEpoch100, hour)
	laterInEpoch100.Apply(laterInEpoch100.Now().Add(oneDay), nil) // a day passes without a reading

	for name, test := range map[string]struct {
		lost, successor *Table
		rises           bool
	}{
		"an empty server":               {startFromCopy(t, original, hour), startFromCopy(t, empty, 2*hour), true},
		"an old copy":                   {startFromCopy(t, original, hour), startFromCopy(t, original, 2*hour), true},
		"an old copy with a lead":       {startFromCopy(t, restored, 2*hour), startFromCopy(t, restored, 3*hour), true},
		"an old copy with an epoch":     {startFromCopy(t, inEpoch100, 2*hour), startFromCopy(t, inEpoch100, 3*hour), true},
		"a restore":                     {startFromCopy(t, original, hour), startFromBackup(t, original, 2*hour, 0), true},
		"a restore after a fast clock":  {startFromCopy(t, original, 63*oneDay), startFromBackup(t, original, hour, 0), true},
		"a restore with a slow clock":   {startFromCopy(t, original, hour), startFromBackup(t, original, -oneDay, 0), true},
		"one backup restored twice":     {startFromBackup(t, original, hour, 0), startFromBackup(t, original, 2*hour, 0), true},
		"an older backup after a newer": {startFromBackup(t, restored, 2*hour, 0), startFromBackup(t, original, 3*hour, 0), true},
		"a backup with an epoch":        {startFromCopy(t, inEpoch100, 2*hour), startFromBackup(t, inEpoch100, hour, 0), true},
		"an empty server after a lead":  {startFromCopy(t, restored, 2*hour), startFromCopy(t, empty, 64*oneDay), true},

		"an older backup, then a newer, in an epoch": {startFromBackup(t, inEpoch100, 2*oneDay, 0), startFromBackup(t, laterInEpoch100, 2*oneDay+time.Minute, 0), true},
		"a newer backup, then an older, in an epoch": {startFromBackup(t, laterInEpoch100, 2*oneDay, 0), startFromBackup(t, inEpoch100, 2*oneDay+time.Minute, 0), true},

		"a restore after a slow one":  {startFromBackup(t, original, -oneDay, 0), startFromBackup(t, original, hour, 0), true},
		"a restore after one in 2025": {startFromBackup(t, original, -400*oneDay, 0), startFromBackup(t, original, hour, 0), true},
		"two slow restores":           {startFromBackup(t, original, -99*oneDay, 0), startFromBackup(t, original, -98*oneDay, 0), true},
		"a slow restore of a lead":    {startFromCopy(t, restored, 30*oneDay), startFromBackup(t, restored, -oneDay, 4), true},

		"an empty server with a slow clock":  {startFromCopy(t, original, 2*hour), startFromCopy(t, empty, hour), false},
		"an empty server during a lead":      {startFromCopy(t, restored, 2*hour), startFromCopy(t, empty, 63*oneDay), false},
		"a restore after a very fast clock":  {startFromCopy(t, original, 65*oneDay), startFromBackup(t, original, hour, 0), false},
		"a second restore with a slow clock": {startFromBackup(t, original, 2*hour, 0), startFromBackup(t, original, hour, 0), false},
		"a backup that lacks an epoch":       {startFromCopy(t, inEpoch100, 2*hour), startFromBackup(t, original, 3*hour, 0), false},
		"the remedy for all of these":        {startFromCopy(t, inEpoch100, 2*hour), startFromBackup(t, original, -oneDay, EpochOf(inEpoch100.Stats().LastToken)+1), true},
	} {
		t.Run(name, func(t *testing.T) {
			last := grantOnce(t, test.lost, 1)
			next := grantOnce(t, test.successor, 1)

			if rises := next > last; rises != test.rises {
				t.Errorf("the fencing token %d follows %d; want a rise: %v", next, last, test.rises)
			}
		})
	}
}
