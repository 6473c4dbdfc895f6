package task_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// The nodes of a cluster can run different releases, and must still agree on every task (S14). The
// golden logs check that for all commands, but rarely combine the features of a scheduled job. This
// test replays the logs of joblog_test.go, which do nothing else, and compares one checksum for each
// cluster version.
//
// Never change a checksum. If one differs, gate the change on a new cluster version, and add a row for
// that version. To find the difference, run the test with -v in both revisions: it logs the checksum
// after each log.
func TestReleasedVersionsReplayJobsAsBefore(t *testing.T) {
	const fewLogs, manyLogs = 6, 400

	for _, row := range []struct {
		from, to            uint32 // the cluster version is raised in the middle of each log
		afterFew, afterMany string
	}{
		{6, 6, "d29f3f07be153ddb", "44731371b1f832ce"},
		{6, 7, "dc6f6552cc3d3829", "34906a82fe595ea6"},
		{7, 7, "6e03166a93a4d53d", "5ba817f12f88e28a"},
		{7, 8, "4a5697384b56fecc", "a85dc49c10b615cc"},
		{8, 9, "0bb7db4d37777ef4", "7ba5e2eb4a4567b3"},
		{9, 10, "3b26d4a46cd94c1c", "f7485afd69d0a1c5"},
		{10, 11, "fce30ab1028970ea", "cace51c3fe0087b6"},
		{11, 11, "dd42e0f9b8d8c0f5", "43800d778fd06be7"},
		{11, 12, "b077849ae703b8b9", "8d2b129e4a14e301"},
		{12, 12, "8dc9fb641f06e82f", "9465c3338bad467c"},
		{12, 13, "847f7064caa1509b", "a792d17ebe0d43ea"},
		{13, 13, "0508264339ff3873", "f322e86a4f9af771"},
		{13, 14, "2e216d6bee92e805", "8cf8b01f9db75f82"},
		{14, 14, "b80f79581f7ff713", "b86663584fb659ea"},
	} {
		t.Run(fmt.Sprintf("version %d to %d", row.from, row.to), func(t *testing.T) {
			logs, want := manyLogs, row.afterMany
			if testing.Short() {
				logs, want = fewLogs, row.afterFew
			}

			checksum := sha256.New()
			for seed := range logs {
				replayJobLog(t, checksum, newJobLog(uint64(seed), row.from), row.to)
				if testing.Verbose() {
					t.Logf("after log %d: %.8x", seed, checksum.Sum(nil))
				}
			}
			if got := fmt.Sprintf("%.8x", checksum.Sum(nil)); got != want {
				t.Errorf("the checksum of %d logs is %s, but it was released as %s", logs, got, want)
			}
		})
	}
}

// replayJobLog writes the results of a log to w, and now and then the hash of its table.
func replayJobLog(t *testing.T, w io.Writer, log *jobLog, laterVersion uint32) {
	t.Helper()
	const entries, hashEvery = 120, 6

	for i := 1; i <= entries; i++ {
		if i == entries/2 {
			log.raise(laterVersion)
		}

		outcome, events := log.next()
		_, _ = fmt.Fprintln(w, outcome.Code, outcome.Token)
		writeInfo(w, outcome.Task)
		for i := range events {
			_, _ = fmt.Fprintln(w, events[i].Kind, events[i].Key.Reveal())
		}

		if i%hashEvery == 0 {
			_, _ = fmt.Fprintln(w, log.table.Hash())
		}
	}
}

// writeInfo writes the fields by which a client decides what to do. A new field must not be added.
func writeInfo(w io.Writer, info *task.Info) {
	if info != nil {
		_, _ = fmt.Fprintln(w, info.Status, info.Attempts, info.Token, info.Text, info.SlotStart, info.SlotEnd,
			info.Ended, info.KeepUntil, info.ClaimableAt, info.Requested, info.NewSchedule, info.OtherSchedule)
	}
}
