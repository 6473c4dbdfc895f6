package fsm_test

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// backupWithOpenRun returns a backup in which today's run of a daily at-most-once job awaits its retry.
// Today is the first day of 2027. sim may be nil.
func backupWithOpenRun(t *testing.T, sim *node.Simulation, schedule *command.TaskSchedule) (backup []byte, today time.Time) {
	synctest.Test(t, func(t *testing.T) {
		today = time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)
		time.Sleep(time.Until(today))
		lost := OpenConfig(t, node.Config{Simulation: sim})
		MustPropose(t, lost, command.FromClaimTask(&command.ClaimTask{
			Name: "payout", Key: Key("a"), Ttl: int64(time.Minute), Keep: -1, AtMostOnce: true,
			Schedule: schedule, SlotStart: today.UnixNano(), SlotEnd: today.Add(24 * time.Hour).UnixNano(),
		}), locktable.Granted)
		MustPropose(t, lost, command.FromFinishTask(&command.FinishTask{Name: "payout", Key: Key("a"), Failed: true}), locktable.Finished)
		backup = mustBackUp(t, lost)
	})
	return backup, today
}

func TestRestoreEndsTheLatestRunByTheMachinesClock(t *testing.T) {
	const day = 24 * time.Hour
	for name, test := range map[string]struct {
		sim         *node.Simulation
		schedule    *command.TaskSchedule
		after, want time.Duration // from the backup to the restore, and to the run that becomes unknown
	}{
		"an interval":            {nil, &command.TaskSchedule{Every: int64(day)}, 2*day + time.Hour, 2 * day},
		"a cron expression":      {nil, &command.TaskSchedule{Cron: "0 1 * * *", Zone: "Europe/Berlin"}, 2*day + time.Hour, 2 * day},
		"a clock that is behind": {nil, &command.TaskSchedule{Every: int64(day)}, -2 * day, 0},
		"an old cluster version": {AtVersion(legacy.VersionSchedules), &command.TaskSchedule{Every: int64(day)}, 2*day + time.Hour, 2 * day},
	} {
		t.Run(name, func(t *testing.T) {
			backup, today := backupWithOpenRun(t, test.sim, test.schedule)
			dir := t.TempDir()
			var log strings.Builder

			result, err := mustReadBackup(t, backup).Bootstrap(node.BootstrapOptions{
				Dir: dir, Now: today.Add(test.after), Logger: slog.New(slog.NewTextHandler(&log, nil)),
			})
			if err != nil || !slices.Equal(result.MayHaveRun, []string{"payout"}) {
				t.Fatalf("the restore lists %q, and has the error %v", result.MayHaveRun, err)
			}
			if warns := strings.Contains(log.String(), "clock is behind the backup's"); warns != (test.after < 0) {
				t.Errorf("the restore logged %q", log.String())
			}

			restored, err := node.ReadDir(dir, nil, "")
			if err != nil {
				t.Fatal(err)
			}
			report, _ := restored.Table().TaskReport("payout")
			if want := today.Add(test.want); report.Status != task.Unknown || report.SlotStart != want.UnixNano() {
				t.Errorf("got %+v, want the run of %v to be unknown", report.Info, want)
			}
			if report.Token < 1<<39 {
				t.Errorf("the fencing token %d lacks the restore's lead", report.Token)
			}
		})
	}
}

func TestRestoreOfAProtectedJobNeedsAClockThatIsSet(t *testing.T) {
	backup, _ := backupWithOpenRun(t, nil, &command.TaskSchedule{Every: int64(24 * time.Hour)})
	dir := t.TempDir()

	_, err := mustReadBackup(t, backup).Bootstrap(node.BootstrapOptions{Dir: dir, Now: time.Unix(60, 0)})

	if err == nil || !strings.Contains(err.Error(), "clock shows 1970-01-01T00:01:00Z") {
		t.Errorf("got the error %v", err)
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("the restore created %v", files)
	}
}
