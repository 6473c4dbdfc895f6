package cli_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/backup"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	released "github.com/doubledutch-lock/doubledutch/test/golden"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// The golden data directories have leases of a year.
var goldenLimits = []string{"--max-ttl", "8784h"}

// forEachFormatVersion runs a test with a copy of each golden data directory, and the description of
// its contents.
func forEachFormatVersion(t *testing.T, test func(t *testing.T, dir, contents string)) {
	t.Parallel()
	for _, version := range released.Versions(t) {
		t.Run(fmt.Sprint("v", version), func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			released.Unpack(t, dir, released.Read(t, version, "server.tar.gz"))
			test(t, dir, string(released.Read(t, version, "server.txt")))
		})
	}
}

func TestDataDirectoryOfEveryVersionIsServed(t *testing.T) {
	forEachFormatVersion(t, func(t *testing.T, dir, contents string) {
		s := startServer(t, doubledutch(t, append([]string{"--data-dir", dir}, goldenLimits...)...))
		s.requireGoldenLocks(contents)
		s.useGoldenLocks(contents)
	})
}

// A backup of a stopped server has the format version of its data. The nodes that join get a
// snapshot in that format, and the entry that raises the version.
func TestBackupOfEveryVersionIsServedByACluster(t *testing.T) {
	forEachFormatVersion(t, func(t *testing.T, dir, contents string) {
		file := filepath.Join(t.TempDir(), "locks.backup")
		doubledutch(t, "backup", file, "--data-dir", dir).check(exitcode.OK, "")

		members := threeMembers(t)
		members[0].dir = restored(t, file, "--name", "n1")
		nodes := []*server{startServer(t, members[0].program(t, goldenLimits...))}
		for _, joining := range members[1:] {
			flags := append([]string{"--join", members[0].addr}, goldenLimits...)
			nodes = append(nodes, startServer(t, joining.program(t, flags...)))
		}

		for _, n := range nodes {
			n.requireGoldenLocks(contents)
		}
		nodes[2].useGoldenLocks(contents)
	})
}

// The golden snapshots have every kind of state, in the bytes that each release put into its backups.
func TestLargestStateOfEveryVersionIsRestoredAndServed(t *testing.T) {
	t.Parallel()
	for _, version := range released.Versions(t) {
		t.Run(fmt.Sprint("v", version), func(t *testing.T) {
			file, want := backupOfSnapshot(t, released.Read(t, version, "snapshot.bin"))
			dir := restored(t, file)

			var got backup.Header
			out := doubledutch(t, "backup", file+".again", "--data-dir", dir, "--json").check(exitcode.OK, "").out
			if err := json.Unmarshal([]byte(out), &got); err != nil {
				t.Fatal(err)
			}
			if got.Locks != want.Locks || got.Holds != want.Holds || got.Waiters != want.Waiters || got.Sessions != want.Sessions {
				t.Errorf("the restored directory has %+v, want %+v", got, want)
			}

			apiKey := "DOUBLEDUTCH_API_KEY=" + harness.NewKey() // the state may have access tokens
			s := startServer(t, doubledutch(t, "--data-dir", dir).withEnv(apiKey))
			s.client("cluster", "status", "--json").withEnv(apiKey).check(exitcode.OK, fmt.Sprint(`"level": `, command.Version))
			s.client("acquire", "after-the-restore").withEnv(apiKey).check(exitcode.OK, "")
			if code := s.stop(syscall.SIGTERM); code != exitcode.OK {
				t.Errorf("the server has exited with %d", code)
			}
		})
	}
}

// backupOfSnapshot writes a backup file that contains a snapshot of the lock table unchanged.
func backupOfSnapshot(t *testing.T, snapshot []byte) (file string, header backup.Header) {
	t.Helper()
	table, err := locktable.Restore(bytes.NewReader(snapshot))
	if err != nil {
		t.Fatal(err)
	}
	stats := table.Stats()
	header = backup.Header{
		ClusterID: strings.Repeat("0c", 16),
		Node:      "n1",
		Index:     1,
		Time:      int64(table.Now()),
		Epoch:     locktable.EpochOf(stats.LastToken),
		LastToken: stats.LastToken,
		Locks:     stats.Locks,
		Holds:     stats.Holders,
		Waiters:   stats.Waiters,
		Sessions:  stats.Sessions,
		Made:      backup.MadeAt(time.Now()),
		Server:    "golden",
	}

	var data bytes.Buffer
	out, err := backup.NewWriter(&data, header)
	if err != nil {
		t.Fatal(err)
	}
	_, err = out.Write(snapshot)
	file = filepath.Join(t.TempDir(), "locks.backup")
	if err := errors.Join(err, out.Close(), os.WriteFile(file, data.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return file, header
}

// requireGoldenLocks checks that the server has the current cluster version, and reports the holders
// and waiters that contents lists.
func (r *server) requireGoldenLocks(contents string) {
	r.t.Helper()
	if _, status := r.rest(http.MethodGet, "/v1/cluster", ""); status["level"] != float64(command.Version) {
		r.t.Errorf("the cluster version is %v, want %d", status["level"], command.Version)
	}

	modes := map[string]int{"exclusive": 0, "shared": 1}
	for _, name := range []string{"db", "gone", "permits", "shared"} {
		var lock struct {
			Slots          int
			Holders, Queue []struct {
				Owner, Metadata, Mode string
				Token                 uint64
			}
		}
		_, response := r.rest(http.MethodGet, "/v1/locks/"+name, "")
		encoded, err := json.Marshal(response)
		if err := errors.Join(err, json.Unmarshal(encoded, &lock)); err != nil {
			r.t.Fatal(err)
		}

		got := fmt.Sprintf("lock %s slots %d\n", name, lock.Slots)
		for _, holder := range lock.Holders {
			got += fmt.Sprintf("  holder %q %q mode %d token %d\n", holder.Owner, holder.Metadata, modes[holder.Mode], holder.Token)
		}
		for _, waiter := range lock.Queue {
			got += fmt.Sprintf("  waiter %q mode %d\n", waiter.Owner, modes[waiter.Mode])
		}
		if want := regexp.MustCompile(`lock ` + name + ` .*\n(  .*\n)*`).FindString(contents); got != want {
			r.t.Errorf("got\n%swant\n%s", got, want)
		}
	}
}

// useGoldenLocks checks that the lock keys of the holder, the waiter and an ended lease still have
// their effects, and that the fencing tokens continue.
func (r *server) useGoldenLocks(contents string) {
	r.t.Helper()
	last, err := strconv.ParseUint(regexp.MustCompile(`last token (\d+)`).FindStringSubmatch(contents)[1], 10, 64)
	if err != nil {
		r.t.Fatal(err)
	}

	r.client("release", "db", testKey("holder")).check(exitcode.OK, "released")
	if token := r.acquire("db", testKey("waiter"), ""); token <= last {
		r.t.Errorf("the waiter has got the fencing token %d after %d", token, last)
	}
	if _, problem := r.rest(http.MethodPost, "/v1/locks/gone", `{"key":"`+testKey("spent")+`"}`); problem["code"] != "key_spent" {
		r.t.Errorf("a spent lock key gets %v", problem)
	}
	if strings.Contains(contents, "stopping lease") { // from version 12
		r.useGoldenStoppingLease()
	}
}

// useGoldenStoppingLease checks that the stopping lease keeps its lock until its holder releases it.
func (r *server) useGoldenStoppingLease() {
	r.t.Helper()
	r.client("acquire", "stopping", "--wait", "0").check(exitcode.Held, "")
	r.client("release", "stopping", testKey("stopping")).check(exitcode.NotHeld, "it hangs")
	r.client("acquire", "stopping", "--wait", "0").check(exitcode.OK, "")
}
