package cli_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// emptyBackup returns the path of a backup of a new server.
func emptyBackup(t *testing.T) string {
	t.Helper()
	file, _ := startServer(t, doubledutch(t, "--volatile")).backUp()
	return file
}

// firstTokenAt returns the first fencing token of a restore that starts the epoch at the given time.
func firstTokenAt(epoch uint64, at time.Time) uint64 {
	origin := time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)
	return epoch<<40 + uint64(at.Sub(origin).Milliseconds()) + 1
}

func TestSecondRestoreRepeatsNoFencingToken(t *testing.T) {
	t.Parallel()
	file := emptyBackup(t)

	for _, flags := range [][]string{nil, {"--token-epoch", "7000"}} {
		first := startServer(t, doubledutch(t, "--data-dir", restored(t, file, flags...)))
		first.acquire("a", testKey("a"), "")
		last := first.acquire("b", testKey("b"), "")

		second := startServer(t, doubledutch(t, "--data-dir", restored(t, file, flags...)))

		if next := second.acquire("a", testKey("a"), ""); next <= last {
			t.Errorf("with the flags %q, the fencing token %d follows %d", flags, next, last)
		}
	}
}

func TestRestoreOutranksALostServerThatComesBack(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	lost := startServer(t, doubledutch(t, "--data-dir", dir))
	file, _ := lost.backUp()
	lost.stop(os.Interrupt)
	successor := startServer(t, doubledutch(t, "--data-dir", restored(t, file)))

	stale := startServer(t, doubledutch(t, "--data-dir", dir)).acquire("a", testKey("a"), "")

	if next := successor.acquire("a", testKey("a"), ""); next <= stale {
		t.Errorf("the fencing token %d follows %d", next, stale)
	}
}

func TestFencingTokensRiseAfterAVolatileRestart(t *testing.T) {
	t.Parallel()
	first := startServer(t, doubledutch(t, "--volatile"))
	last := first.acquire("a", testKey("a"), "")
	first.stop(os.Interrupt)

	if next := startServer(t, doubledutch(t, "--volatile")).acquire("a", testKey("a"), ""); next <= last {
		t.Errorf("the fencing token %d follows %d", next, last)
	}
}

// In Kubernetes, restore starts long before the operator sends the backup. In an epoch this high, the
// server's own readings raise no fencing token.
func TestRestoreReadsTheClockAfterTheBackup(t *testing.T) {
	t.Parallel()
	backup, err := os.ReadFile(emptyBackup(t))
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "restored")
	input := &lateReader{Reader: strings.NewReader(string(backup))}
	cmd := doubledutch(t, "restore", "-", "--data-dir", dir, "--token-epoch", "7000").command(t.Context())
	cmd.Stdin = input

	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	lowest := firstTokenAt(7000, input.ended)
	highest := firstTokenAt(7000, time.Now())

	token := startServer(t, doubledutch(t, "--data-dir", dir)).acquire("a", testKey("a"), "")
	if token < lowest || token > highest {
		t.Errorf("the first fencing token is %d, want %d to %d", token, lowest, highest)
	}
}

// The time since an older backup counts once. Otherwise a later restore of a newer backup would fall
// below this one.
func TestRestoreOfVersion11LeadsTheClockBy64Days(t *testing.T) {
	t.Parallel()
	origin := time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)
	leadAt := func(at time.Time) uint64 { return uint64(at.Sub(origin)/(10*time.Microsecond)) + 1<<39 }

	table := locktable.New(locktable.DefaultSettings())
	table.Apply(0, []*command.Command{
		command.FromRaise(&command.Raise{Version: 11}),
		command.FromCalendar(&command.Calendar{At: time.Now().Add(-24 * time.Hour).UnixNano()}),
	})
	snapshot := table.Snapshot()
	defer snapshot.Close()
	var encoded []byte
	for chunk, err := snapshot.Next(100); err == nil; chunk, err = snapshot.Next(100) {
		encoded = append(encoded, chunk...)
	}
	file, _ := backupOfSnapshot(t, encoded)

	lowest := leadAt(time.Now())
	token := startServer(t, doubledutch(t, "--data-dir", restored(t, file))).acquire("a", testKey("a"), "")

	if highest := leadAt(time.Now().Add(time.Hour)); token < lowest || token > highest {
		t.Errorf("the first fencing token is %d, want %d to %d", token, lowest, highest)
	}
}

// lateReader delays the end of its input, and records when that came.
type lateReader struct {
	io.Reader
	ended time.Time
}

func (r *lateReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err == io.EOF {
		time.Sleep(time.Second)
		r.ended = time.Now()
	}
	return n, err
}

// Many JSON parsers read every number as a float64, as acquire does.
func TestFencingTokensOfTheLastEpochAreExactInJSON(t *testing.T) {
	t.Parallel()
	lowest := firstTokenAt(8191, time.Now())
	s := startServer(t, doubledutch(t, "--data-dir", restored(t, emptyBackup(t), "--token-epoch", "8191")))

	// Rounding would change the odd one of two neighbours.
	for _, name := range []string{"a", "b"} {
		token := s.acquire(name, testKey(name), `,"ttl":3600`)
		if token < lowest {
			t.Errorf("got the fencing token %d, want at least %d", token, lowest)
		}
		s.client("show", name, "--json").check(exitcode.OK, fmt.Sprintf(`"token": %d`, token))
		s.client("verify", name, fmt.Sprint(token)).check(exitcode.OK, "")
	}
}

func TestNodesOfARestoredClusterAgreeOnFencingTokens(t *testing.T) {
	t.Parallel()
	members := threeMembers(t)
	lowest := firstTokenAt(7000, time.Now())
	members[0].dir = restored(t, emptyBackup(t), "--name", "n1", "--token-epoch", "7000")
	nodes := []*server{startServer(t, members[0].program(t))}
	for _, m := range members[1:] {
		nodes = append(nodes, startServer(t, m.program(t, "--join", members[0].addr)))
	}

	first := nodes[0].acquire("db", testKey("a"), `,"ttl":3600`)
	if first < lowest {
		t.Errorf("got the fencing token %d, want at least %d", first, lowest)
	}

	// A stale read shows the node's own lock table.
	for i, n := range nodes {
		harness.Eventually(t, members[i].name+" has the same fencing token", func() bool {
			_, lock := n.rest("GET", "/v1/locks/db?consistency=stale", "")
			holders, _ := lock["holders"].([]any)
			return len(holders) == 1 && holders[0].(map[string]any)["token"] == float64(first)
		})
	}
}
